//! What a user can do about the error of a cluster that already runs.

use qlab_products::client::Failure;
use qlab_products::contact::Contact;
use qlab_products::product::Product;

/// Advice for the errors that contain these words; the first match counts.
const ADVICE: [(&str, &str); 22] = [
    ("Connection refused", "check its address and port, and that it runs"),
    ("failed to lookup", "check its name"),
    ("UnknownIssuer", "name the authority of its certificate with --cacert"),
    ("BadSignature", "name the authority of its certificate with --cacert"),
    ("not valid for name", "use a name or an address that its certificate has"),
    ("received fatal alert", CLIENT_CERTIFICATE),
    ("corrupt message", "it does not speak TLS: leave the certificates and the scheme out"),
    ("a password needs --user", "name the user, or leave out --password-file and QLAB_PASSWORD"),
    ("user name is empty", PASSWORD),
    ("failed: unknown command", NO_PASSWORD),
    ("without any password configured", NO_PASSWORD),
    ("max number of clients", "close other connections, or raise its maxclients"),
    ("protected mode", "give it a password, or run qlab on its host"),
    ("uthentication", PASSWORD),
    ("DB index", "choose another number at the end of the endpoints"),
    ("permission denied", PERMISSION),
    ("NOPERM", PERMISSION),
    ("node above", "create it, or choose another --key-prefix"),
    ("READONLY", "list the primary among the endpoints"),
    ("MOVED", "a cluster with several shards is not supported"),
    ("WAITAOF", "set its appendonly to yes and its appendfsync to always, or choose that option"),
    ("too few members", "list all members as endpoints, and let them sync their logs"),
];
const CLIENT_CERTIFICATE: &str = "give it a certificate that it trusts, with --cert and --key";
const PASSWORD: &str = "check --user and the password";
const NO_PASSWORD: &str = "it takes no password: leave out --user, --password-file and QLAB_PASSWORD";
const PERMISSION: &str =
    "choose a --key-prefix under which this user may read, write and delete, and in Valkey scan";

/// The error of a member, and on the same line what to do about it.
pub(super) fn explained(failure: &Failure, contact: &Contact, member: usize, product: &Product) -> String {
    let (system, reason) = (&contact.system, failure.to_string());
    // A server that has sent an error of its own was reached in the right way.
    let has_answered = !matches!(failure, Failure::Unknown(_))
        || ["etcdserver: ", "ERR "].iter().any(|own| reason.starts_with(own));
    let check = format!("check that {system} serves clients there");
    match ADVICE.iter().find(|(words, _)| reason.contains(words)) {
        Some((_, advice)) => format!("{reason}; {advice}"),
        None if reason.contains(product.no_space) => format!("{reason}\n{}", product.recovery),
        None if has_answered => format!("{reason}; {check}"),
        None if contact.endpoints[member].is_tls => format!("{reason}; {check}, and {CLIENT_CERTIFICATE}"),
        None => format!("{reason}; {check}, and whether it needs TLS, with --cacert"),
    }
}

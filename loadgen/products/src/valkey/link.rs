//! One connection to Valkey, and what its errors mean.

use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Cmd, RedisConnectionInfo, Value, cmd};

use crate::client::{Failure, Lifetime};
use crate::contact::Contact;
use crate::internal::DATABASE;
use crate::stream;

/// The codes of errors of a server that cannot execute a command now.
const BUSY: [&str; 5] = ["LOADING", "BUSY", "MASTERDOWN", "TRYAGAIN", "READONLY"];
/// The beginnings of the other errors with which a server refuses a command before it executes it.
const REFUSED: [&str; 16] = [
    "ASK ",
    "CLUSTERDOWN ",
    "CROSSSLOT ",
    "DENIED ",
    "MISCONF ",
    "MOVED ",
    "NOAUTH ",
    "NOPERM ",
    "NOREPLICAS ",
    "OOM ",
    "REDIRECT ",
    "WRONGTYPE ",
    "ERR max number of clients",
    "ERR syntax error",
    "ERR unknown ",
    "ERR wrong number of arguments",
];
/// The parts of errors of `AUTH` that are repeated. The rest may contain the password.
const LOGIN_ERRORS: [&str; 5] = [
    "WRONGPASS",
    "unknown command",
    "without any password configured",
    "max number of clients",
    "protected mode",
];

/// Connects, logs in, and selects the database. The connection lasts as long as `lifetime`.
pub(super) async fn dial(
    contact: &Contact,
    member: usize,
    lifetime: &mut Lifetime,
) -> Result<MultiplexedConnection, Failure> {
    let info = RedisConnectionInfo::default().set_skip_set_lib_name();
    let config = AsyncConnectionConfig::new().set_response_timeout(None);
    let stream = stream::open(contact, member, &[]).await?;
    let (connection, serving) =
        MultiplexedConnection::new_with_config(&info, stream, config).await.map_err(Failure::unknown)?;
    lifetime.spawn(async {
        serving.await;
        Failure::closed()
    });
    if let Some(password) = &contact.access.password {
        log_in(connection.clone(), contact.access.user.as_deref(), password).await?;
    }
    if let Some(database) = contact.options.get(DATABASE).and_then(|number| number.as_integer()) {
        let selected = call(&connection, cmd("SELECT").arg(database)).await;
        selected.map_err(|failure| Failure::Refused(format!("database {database}: {failure}")))?;
    }
    Ok(connection)
}

async fn log_in(
    mut connection: MultiplexedConnection,
    user: Option<&str>,
    password: &str,
) -> Result<(), Failure> {
    match connection.send_packed_command(cmd("AUTH").arg(user).arg(password)).await {
        Ok(Value::Okay) => Ok(()),
        Ok(Value::ServerError(error)) => {
            let error = format!("{} {}", error.code(), error.details().unwrap_or_default());
            let known = LOGIN_ERRORS.iter().find(|part| error.contains(**part));
            Err(Failure::Refused(format!("authentication failed: {}", known.unwrap_or(&"AUTH was refused"))))
        }
        Err(error) if error.is_io_error() => Err(Failure::unknown(error)),
        Ok(_) | Err(_) => Err(Failure::malformed()),
    }
}

pub(super) async fn call(connection: &MultiplexedConnection, command: &Cmd) -> Result<Value, Failure> {
    checked(connection.clone().send_packed_command(command).await.map_err(Failure::unknown)?)
}

/// An answer, or what its error says about the effect of the command.
pub(super) fn checked(answer: Value) -> Result<Value, Failure> {
    let Value::ServerError(error) = answer else { return Ok(answer) };
    Err(failure(error.code(), error.details().unwrap_or_default()))
}

/// An error that is not Valkey's own may come from a proxy, after the server has executed the command.
fn failure(code: &str, details: &str) -> Failure {
    match format!("{code} {details}") {
        reason if BUSY.contains(&code) => Failure::Busy(reason),
        reason if REFUSED.iter().any(|known| reason.starts_with(known)) => Failure::Refused(reason),
        reason => Failure::Unknown(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_errors_of_valkey_itself_prove_that_a_command_had_no_effect() {
        assert!(matches!(failure("LOADING", "Valkey is loading the dataset in memory"), Failure::Busy(_)));
        assert!(matches!(failure("OOM", "command not allowed"), Failure::Refused(_)));
        assert!(matches!(failure("ERR", "syntax error"), Failure::Refused(_)));
        for (code, details) in [("ERR", "Connection timed out"), ("upstream", "failure"), ("ERR", "")] {
            assert!(matches!(failure(code, details), Failure::Unknown(_)), "{code} {details}");
        }
    }
}

//! A cluster that already runs, as the flags describe it.

use std::sync::Arc;

use clap::Args;
use qlab_products::contact::{Access, Endpoint};

use super::{Plan, System};
use crate::common::files::read_file;

/// The variable that holds a password.
const PASSWORD: &str = "QLAB_PASSWORD";

/// The flags that name a cluster that already runs.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "A cluster that already runs")]
pub struct RunningArgs {
    /// Measure these members of a product instead of starting any. qlab writes under a new prefix, and removes its keys afterwards.
    #[arg(long, value_name = "URL,…", value_delimiter = ',', conflicts_with = "replicas")]
    pub endpoints: Vec<String>,
    /// Authorities of the servers' certificates, in PEM [default: those of the operating system].
    #[arg(long, value_name = "FILE", requires = "endpoints")]
    pub cacert: Option<String>,
    /// The client's certificate, in PEM.
    #[arg(long, value_name = "FILE", requires = "endpoints", requires = "key")]
    pub cert: Option<String>,
    /// The secret key of that certificate, in PEM.
    #[arg(long, value_name = "FILE", requires = "cert")]
    pub key: Option<String>,
    /// The user. The password is in the variable QLAB_PASSWORD, or in --password-file.
    #[arg(long, value_name = "NAME", requires = "endpoints")]
    pub user: Option<String>,
    /// A file whose first line is the password.
    #[arg(long, value_name = "FILE", requires = "endpoints")]
    pub password_file: Option<String>,
    /// The beginning of the prefix, for a user who may write only some keys [default: qlab-].
    #[arg(long, value_name = "TEXT", requires = "endpoints")]
    pub key_prefix: Option<String>,
}

/// A cluster that already runs.
#[derive(Debug, PartialEq, Eq)]
pub struct Running {
    /// Its members.
    pub endpoints: Vec<Endpoint>,
    /// Certificates and password.
    pub access: Access,
    /// The beginning of all keys of this run. Its last part is random.
    pub prefix: String,
}

impl RunningArgs {
    /// Lets all cells of a plan measure this cluster, if one is named.
    pub fn apply(&self, plan: &mut Plan) -> Result<(), String> {
        if self.endpoints.is_empty() {
            return Ok(());
        }
        let system = plan.points[0].system;
        let Some(product) = system.product().filter(|_| plan.system_names().len() == 1) else {
            let products: Vec<_> =
                System::all().filter(|it| it.product().is_some()).map(System::name).collect();
            return Err(format!("name the one system that runs there: {}", products.join(", ")));
        };
        if plan.points.iter().any(|point| !point.faults.is_overload_only()) {
            return Err(
                "qlab injects no faults into a cluster that it has not started: leave them out".into()
            );
        }
        let running = Arc::new(self.read(product.default_port)?);
        for point in &mut plan.points {
            (point.replicas, point.running) = (running.endpoints.len() as u32, Some(running.clone()));
        }
        let Running { endpoints, prefix, .. } = &*running;
        plan.notes.push(format!(
            "this writes to {system} at {}, only under keys that begin with {prefix}, and removes them after each measurement. The load \
             slows other clients down, and {}",
            endpoints.iter().map(Endpoint::to_string).collect::<Vec<_>>().join(", "),
            product.leftover
        ));
        Ok(())
    }

    fn read(&self, default_port: u16) -> Result<Running, String> {
        // Checked first, because the other errors repeat the endpoint.
        if self.endpoints.iter().any(|url| url.contains(['@', '?', '='])) {
            return Err(
                "an endpoint must not contain a user, a password or options: use --user and --password-file"
                    .into(),
            );
        }
        let has_certificates = self.cacert.is_some() || self.cert.is_some();
        let parse = |url: &String| Endpoint::parse(url.trim(), default_port, has_certificates);
        let endpoints: Vec<Endpoint> = self.endpoints.iter().map(parse).collect::<Result<_, _>>()?;
        if let Some((_, twice)) = endpoints.iter().enumerate().find(|(at, it)| endpoints[..*at].contains(it))
        {
            return Err(format!("{twice} is listed twice"));
        }
        let file = |name: &Option<String>| name.as_deref().map(read_file).transpose();
        let access = Access {
            authorities: file(&self.cacert)?,
            identity: file(&self.cert)?.zip(file(&self.key)?),
            user: self.user.clone(),
            password: self.password()?,
        };
        if has_certificates {
            access.tls()?;
        }
        Ok(Running { endpoints, access, prefix: self.prefix()? })
    }

    /// A run stores its command line, so that must not contain a password.
    fn password(&self) -> Result<Option<String>, String> {
        let password = match &self.password_file {
            Some(file) => Some(read_file(file)?.lines().next().unwrap_or_default().to_owned()),
            None => std::env::var(PASSWORD).ok().filter(|password| !password.is_empty()),
        };
        let advice =
            format!("put the password into the variable {PASSWORD}, or name a file with --password-file");
        match &self.user {
            Some(user) if user.contains(':') => {
                Err(format!("--user takes only a name, because results keep the command line: {advice}"))
            }
            Some(_) if password.is_none() => Err(format!("--user needs a password: {advice}")),
            _ => Ok(password),
        }
    }

    fn prefix(&self) -> Result<String, String> {
        let given = self.key_prefix.as_deref().unwrap_or("qlab-");
        if !given.chars().all(|c| c.is_ascii_alphanumeric() || "/-_.:".contains(c)) {
            return Err(format!(
                "--key-prefix {given:?} may have only letters, digits and the characters / - _ . :"
            ));
        }
        let mut random = [0; 8];
        rustix::rand::getrandom(&mut random, rustix::rand::GetRandomFlags::empty())
            .map_err(|error| format!("cannot draw a prefix: {error}"))?;
        Ok(format!("{given}{:016x}", u64::from_le_bytes(random)))
    }
}

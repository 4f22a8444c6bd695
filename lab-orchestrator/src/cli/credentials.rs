//! etcdctl's flags and variables for certificates and users, for commands with `--endpoints`.
//!
//! A flag replaces its variable. The variables are read only with `--endpoints`, so they never
//! affect a cluster that the command starts itself.

use std::io;

use anyhow::{Context, Result, bail};
use clap::Args;
use clap::builder::BoolishValueParser;
use http::Uri;
use node_tls::{Credentials, TlsOptions, UserPassword, read_hidden_line};

use super::endpoints::endpoints;

/// Certificates and user for an existing cluster.
#[derive(Clone, Default, Args)]
#[command(next_help_heading = "Certificates and user, also from ETCDCTL_CACERT, ETCDCTL_USER, …")]
pub struct CredentialFlags {
    /// File with the CAs to trust; by default the system's.
    #[arg(long, value_name = "FILE", requires = "endpoints")]
    cacert: Option<String>,
    /// File with the client's certificate.
    #[arg(long, value_name = "FILE", requires = "endpoints")]
    cert: Option<String>,
    /// File with the key of --cert.
    #[arg(long, value_name = "FILE", requires = "endpoints")]
    key: Option<String>,
    /// Accept any certificate of a member.
    #[arg(long, value_name = "BOOL", requires = "endpoints", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new(),
          hide_possible_values = true)]
    insecure_skip_tls_verify: Option<bool>,
    /// With false, endpoints without a scheme use TLS, as they do with --cacert or --cert.
    #[arg(long, value_name = "BOOL", requires = "endpoints", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new(),
          hide_possible_values = true)]
    insecure_transport: Option<bool>,
    /// NAME or NAME:PASSWORD; asks for a missing password.
    #[arg(long, requires = "endpoints")]
    user: Option<String>,
    /// Password, if --user gives only the name.
    #[arg(long, requires = "endpoints")]
    password: Option<String>,
}

/// The endpoints of an existing cluster, and the credentials for them.
#[derive(Clone, Debug)]
pub struct ClusterAccess {
    /// At least one URL.
    pub endpoints: Vec<Uri>,
    /// Certificates and user.
    pub credentials: Credentials,
}

impl CredentialFlags {
    /// Reads the endpoints, the flags and the variables. Asks for a missing password, so call it
    /// before signals are handled.
    ///
    /// # Errors
    /// An endpoint or a variable is invalid, or an endpoint has TLS and a file cannot be used.
    pub fn access(&self, endpoint_texts: &[String]) -> Result<ClusterAccess> {
        let credentials = self.credentials(|name| std::env::var(name).ok())?;
        let endpoints = endpoints(endpoint_texts, &credentials.tls)?;
        if endpoints.iter().any(|endpoint| endpoint.scheme_str() == Some("https")) {
            credentials.tls.client_config().context("read the certificates")?;
        }
        Ok(ClusterAccess { endpoints, credentials })
    }

    fn credentials(&self, variable: impl Fn(&str) -> Option<String>) -> Result<Credentials> {
        let text = |flag: &Option<String>, name| {
            flag.clone().or_else(|| variable(name)).filter(|text| !text.is_empty())
        };
        let switch = |flag: Option<bool>, name, default| {
            if let Some(flag) = flag {
                return Ok(flag);
            }
            match variable(name).unwrap_or_default().trim().to_ascii_lowercase().as_str() {
                "" => Ok(default),
                "1" | "t" | "true" => Ok(true),
                "0" | "f" | "false" => Ok(false),
                other => bail!("read {name}: `{other}` is neither true nor false"),
            }
        };
        let skip_verify = "ETCDCTL_INSECURE_SKIP_TLS_VERIFY";
        let tls = TlsOptions {
            cacert: text(&self.cacert, "ETCDCTL_CACERT").map(Into::into),
            cert: text(&self.cert, "ETCDCTL_CERT").map(Into::into),
            key: text(&self.key, "ETCDCTL_KEY").map(Into::into),
            insecure_skip_tls_verify: switch(self.insecure_skip_tls_verify, skip_verify, false)?,
            secure_transport: !switch(self.insecure_transport, "ETCDCTL_INSECURE_TRANSPORT", true)?,
        };
        let user = text(&self.user, "ETCDCTL_USER").unwrap_or_default();
        let password = match (&self.user, &self.password) {
            // The password in the flag replaces that of the variable.
            (Some(user), None) if user.contains(':') => String::new(),
            _ => text(&self.password, "ETCDCTL_PASSWORD").unwrap_or_default(),
        };
        let ask = || read_hidden_line("Password: ", &mut io::stderr());
        let user = UserPassword::from_flags(&user, &password, ask).context("read the password")?;
        Ok(Credentials { tls, user })
    }
}

/// Hides the password.
impl std::fmt::Debug for CredentialFlags {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CredentialFlags").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_replace_variables_and_empty_variables_are_not_set() {
        let variable = |name: &str| {
            let value = match name {
                "ETCDCTL_CACERT" => "ca.crt",
                "ETCDCTL_INSECURE_TRANSPORT" => "FALSE",
                "ETCDCTL_USER" => "app",
                "ETCDCTL_PASSWORD" => "a:b",
                _ => "",
            };
            Some(value.to_owned())
        };
        let user = |name: &str, password: &str| {
            Some(UserPassword { name: name.to_owned(), password: password.to_owned() })
        };
        let tls = TlsOptions {
            cacert: Some("ca.crt".into()),
            secure_transport: true,
            ..Default::default()
        };
        let read = CredentialFlags::default().credentials(variable).expect("valid");
        assert_eq!(read, Credentials { tls, user: user("app", "a:b") });
        let flags = CredentialFlags {
            cacert: Some(String::new()),
            insecure_transport: Some(true),
            user: Some("root:pw".into()),
            ..Default::default()
        };
        let read = flags.credentials(variable).expect("valid");
        assert_eq!(read, Credentials { tls: TlsOptions::default(), user: user("root", "pw") });
    }
}

//! Chooses the certificate of a client in a lab with TLS.
//!
//! The lab issues a certificate for the name in `$CERT_NAME`. With authentication, this name is the
//! client's user. A line that names its own files keeps them.

use std::collections::BTreeMap;

use crate::terminal::names::Variables;

/// The variable with the name in a client's certificate.
const VARIABLE: &str = "CERT_NAME";

/// The name if the variable is not set.
const DEFAULT_NAME: &str = "root";

/// The value for a client without a certificate.
const NO_CERTIFICATE: &str = "none";

/// Maximum length of a common name (RFC 5280, `ub-common-name`).
const MAX_NAME_BYTES: usize = 64;

/// The files that the lab adds to the line of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LabCertificates {
    /// Whether the client gets the certificate of the lab's CA.
    pub has_ca: bool,
    /// The name for which the client gets a certificate and its key. It is a valid file name.
    pub name: Option<String>,
}

/// Chooses the files for a client with these arguments and variables.
///
/// # Errors
/// A message for the user: the name cannot be used.
pub(crate) fn choose(
    words: &[String],
    variables: &BTreeMap<String, String>,
    lab: &Variables,
) -> Result<LabCertificates, String> {
    let name = variables.get(VARIABLE).map(String::as_str);
    if !lab.has_tls {
        return match name {
            None => Ok(LabCertificates::default()),
            Some(_) => {
                Err("this cluster has no TLS, so `CERT_NAME` has no effect; remove it".into())
            }
        };
    }
    // etcdctl refuses a variable beside its flag.
    let is_given = |flag: &str, variable: &str| {
        let mut flags = words.iter().take_while(|word| *word != "--");
        variables.contains_key(variable) || flags.any(|word| word.split('=').next() == Some(flag))
    };
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.@".contains(letter);
    let name = match name.unwrap_or(DEFAULT_NAME) {
        _ if is_given("--cert", "ETCDCTL_CERT") || is_given("--key", "ETCDCTL_KEY") => None,
        name if name.is_empty() || name.eq_ignore_ascii_case(NO_CERTIFICATE) => None,
        name if name.len() <= MAX_NAME_BYTES && name.chars().all(is_allowed) => {
            Some(name.to_owned())
        }
        _ => {
            return Err(format!(
                "`CERT_NAME` has at most {MAX_NAME_BYTES} letters, digits and signs of `-_.@`"
            ));
        }
    };
    Ok(LabCertificates { has_ca: !is_given("--cacert", "ETCDCTL_CACERT"), name })
}

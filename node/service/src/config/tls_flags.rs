//! The flags for TLS, with their help texts.

use std::ffi::OsString;

use clap::Args;

/// The TLS flags as given on the command line. An empty value means that the flag is not given.
#[derive(Debug, Args)]
pub(super) struct TlsFlags {
    /// Certificate for https client URLs and metrics URLs, in PEM, followed by its intermediate
    /// CAs. All TLS files are read again when they change.
    #[arg(long, value_name = "FILE", help_heading = "TLS for clients")]
    pub(super) cert_file: Option<OsString>,
    /// Private key of --cert-file, in PEM and not encrypted.
    #[arg(long, value_name = "FILE", help_heading = "TLS for clients")]
    pub(super) key_file: Option<OsString>,
    /// CAs of the clients. With this flag every client of an https URL needs a certificate.
    #[arg(long, value_name = "FILE", help_heading = "TLS for clients")]
    pub(super) trusted_ca_file: Option<OsString>,
    /// Require a certificate from every client of an https URL, and take its common name as the
    /// user.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "TLS for clients")]
    pub(super) client_cert_auth: Option<String>,
    /// List of revoked client certificates (CRL), in PEM or DER.
    #[arg(long, value_name = "FILE", help_heading = "TLS for clients")]
    pub(super) client_crl_file: Option<OsString>,
    /// Accept only client certificates with one of these common names. etcd has this setting only in
    /// its configuration file.
    #[arg(long, value_name = "NAME,...", help_heading = "TLS for clients")]
    pub(super) client_cert_allowed_cn: Option<String>,
    /// Accept only client certificates that are valid for one of these host names or addresses.
    #[arg(long, value_name = "HOST,...", help_heading = "TLS for clients")]
    pub(super) client_cert_allowed_hostname: Option<String>,
    /// Certificate with which etcd's gateway calls its own member. It is checked at the start and
    /// not used, because this gateway needs no connection.
    #[arg(long, value_name = "FILE", help_heading = "TLS for clients")]
    pub(super) client_cert_file: Option<OsString>,
    /// Private key of --client-cert-file.
    #[arg(long, value_name = "FILE", help_heading = "TLS for clients")]
    pub(super) client_key_file: Option<OsString>,
    /// Serve clients with a self-signed certificate, which is created in the data directory.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "TLS for clients")]
    pub(super) auto_tls: Option<String>,

    /// Certificate for https peer URLs, in PEM, followed by its intermediate CAs. The member also
    /// presents it when it calls a peer.
    #[arg(long, value_name = "FILE", help_heading = "TLS for peers")]
    pub(super) peer_cert_file: Option<OsString>,
    /// Private key of --peer-cert-file, in PEM and not encrypted.
    #[arg(long, value_name = "FILE", help_heading = "TLS for peers")]
    pub(super) peer_key_file: Option<OsString>,
    /// CAs of the other members; default: the CAs of the system. With this flag every caller of an
    /// https peer URL needs a certificate.
    #[arg(long, value_name = "FILE", help_heading = "TLS for peers")]
    pub(super) peer_trusted_ca_file: Option<OsString>,
    /// Require a certificate from every caller of an https peer URL.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "TLS for peers")]
    pub(super) peer_client_cert_auth: Option<String>,
    /// List of revoked peer certificates (CRL), in PEM or DER.
    #[arg(long, value_name = "FILE", help_heading = "TLS for peers")]
    pub(super) peer_crl_file: Option<OsString>,
    /// Accept only peer certificates with one of these common names.
    #[arg(long, value_name = "NAME,...", help_heading = "TLS for peers")]
    pub(super) peer_cert_allowed_cn: Option<String>,
    /// Accept only peer certificates that are valid for one of these host names or addresses.
    #[arg(long, value_name = "HOST,...", help_heading = "TLS for peers")]
    pub(super) peer_cert_allowed_hostname: Option<String>,
    /// Certificate that the member presents when it calls a peer; default --peer-cert-file.
    #[arg(long, value_name = "FILE", help_heading = "TLS for peers")]
    pub(super) peer_client_cert_file: Option<OsString>,
    /// Private key of --peer-client-cert-file.
    #[arg(long, value_name = "FILE", help_heading = "TLS for peers")]
    pub(super) peer_client_key_file: Option<OsString>,
    /// Encrypt the connections between members with self-signed certificates. Peers are not
    /// verified, so every program that reaches the port can act as a member.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "TLS for peers")]
    pub(super) peer_auto_tls: Option<String>,
    /// Accept a peer that calls from an address which its certificate does not name, for example
    /// through NAT. In etcd 3.5 its name begins with "experimental-".
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "TLS for peers")]
    pub(super) peer_skip_client_san_verification: Option<String>,

    /// Cipher suites for TLS 1.2, with Go's names; default: all with ECDHE and AES-GCM or ChaCha20.
    #[arg(long, value_name = "NAME,...", help_heading = "TLS for clients and peers")]
    pub(super) cipher_suites: Option<String>,
    /// Oldest accepted version: TLS1.2 (default) or TLS1.3.
    #[arg(long, value_name = "VERSION", help_heading = "TLS for clients and peers")]
    pub(super) tls_min_version: Option<String>,
    /// Newest accepted version: TLS1.2 or TLS1.3 (default).
    #[arg(long, value_name = "VERSION", help_heading = "TLS for clients and peers")]
    pub(super) tls_max_version: Option<String>,
    /// Validity of the certificates of --auto-tls and --peer-auto-tls; default 1.
    #[arg(long, value_name = "YEARS", help_heading = "TLS for clients and peers")]
    pub(super) self_signed_cert_validity: Option<String>,
}

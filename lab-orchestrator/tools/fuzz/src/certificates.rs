//! Fuzzes the names in certificates, revocation lists, and PEM files.
//!
//! A certificate must be valid for each of its addresses, and for no host if it has no names.

use node::tls::{CertificateFacts, RevokedSerials};
use node_tls::{CertificateAuthority, CertificateSpec, parse_certificates, parse_private_key};

/// Returns valid inputs.
pub fn seeds() -> Vec<Vec<u8>> {
    let authority = CertificateAuthority::new("fuzz").expect("a CA");
    let hosts = ["localhost", "*.example.com", "127.0.0.1", "::1"];
    let mut seeds = Vec::new();
    for spec in [CertificateSpec::member("m1", &hosts), CertificateSpec::user("root")] {
        let pem = authority.issue(&spec).expect("a certificate").certificate_pem;
        seeds.push(parse_certificates(pem.as_bytes()).expect("its own PEM")[0].to_vec());
        seeds.push(authority.revocation_list(None, &[&pem]).expect("a list"));
        seeds.push(pem.into_bytes());
    }
    seeds
}

/// Panics if the input breaks a rule.
pub fn check(input: &[u8]) {
    // Any result is right; only a panic or an endless loop is not.
    RevokedSerials::parse(input).ok();
    parse_certificates(input).ok();
    parse_private_key(input).ok();
    let Ok(facts) = CertificateFacts::parse(input) else { return };
    std::hint::black_box((facts.title(), facts.hosts()));
    for address in &facts.addresses {
        assert!(facts.is_valid_for_host(&address.to_string()));
    }
    let hosts = ["", ".", "localhost", "a.example.com", "é.example.com", &facts.common_name];
    for host in hosts.into_iter().chain(facts.dns_names.iter().map(String::as_str)) {
        let has_names = !facts.dns_names.is_empty() || !facts.addresses.is_empty();
        assert!(!facts.is_valid_for_host(host) || has_names);
    }
}

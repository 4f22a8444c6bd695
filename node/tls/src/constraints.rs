//! The limits that a CA sets for the names and policies of the certificates below it.
//!
//! Source: RFC 5280 §4.2.1.10 and §4.2.1.11, as Go's `crypto/x509` applies them.

use x509_parser::prelude::{
    GeneralName, GeneralSubtree, NameConstraints, ParsedExtension, X509Certificate,
};

/// The policy that stands for all others.
const ANY_POLICY: &str = "2.5.29.32.0";

/// Whether Go knows this kind of name in a constraint and in an alternative name.
pub(crate) fn is_known(name: &GeneralName<'_>) -> bool {
    use GeneralName::{DNSName, IPAddress, RFC822Name, URI};
    matches!(name, DNSName(_) | IPAddress(_) | RFC822Name(_) | URI(_))
}

/// Returns the permitted and the excluded subtrees.
pub(crate) fn subtrees<'a>(limits: &'a NameConstraints<'a>) -> [&'a [GeneralSubtree<'a>]; 2] {
    [&limits.permitted_subtrees, &limits.excluded_subtrees].map(|it| it.as_deref().unwrap_or(&[]))
}

/// Whether the name constraints of `ca` allow all alternative names of `certificate`.
pub(crate) fn allows_names(ca: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    let (Ok(Some(limits)), Ok(Some(names))) =
        (ca.name_constraints(), certificate.subject_alternative_name())
    else {
        return true;
    };
    let [permitted, excluded] = subtrees(limits.value);
    names.value.general_names.iter().all(|name| {
        let judge = |subtrees: &[GeneralSubtree<'_>], may_overlap| -> Vec<bool> {
            subtrees.iter().filter_map(|it| is_within(name, &it.base, may_overlap)).collect()
        };
        let permitted = judge(permitted, false);
        (permitted.is_empty() || permitted.contains(&true))
            && !judge(excluded, true).contains(&true)
    })
}

/// Whether a name is in a subtree; `None` if they are of different kinds. With `may_overlap` it is
/// enough that the name could be in it: a wildcard, or a URI without a host name.
fn is_within(name: &GeneralName<'_>, base: &GeneralName<'_>, may_overlap: bool) -> Option<bool> {
    use GeneralName::{DNSName, IPAddress, RFC822Name, URI};
    Some(match (name, base) {
        (DNSName(name), DNSName(base)) => {
            let parents = name.strip_prefix("*.").zip(base.split_once('.'));
            let overlaps = parents.is_some_and(|(own, (_, other))| own.eq_ignore_ascii_case(other));
            is_in_domain(name, base) || may_overlap && overlaps
        }
        (IPAddress(address), IPAddress(base)) => {
            let (network, mask) = base.split_at(base.len() / 2);
            let bytes = address.iter().zip(network).zip(mask);
            address.len() == network.len() && { bytes }.all(|((a, b), mask)| a & mask == b & mask)
        }
        (RFC822Name(name), RFC822Name(base)) => {
            match (name.rsplit_once('@'), base.rsplit_once('@')) {
                (Some((user, host)), Some(only)) => {
                    user == only.0 && host.eq_ignore_ascii_case(only.1)
                }
                (Some((_, host)), None) => is_in_domain(host, base),
                (None, _) => may_overlap,
            }
        }
        (URI(name), URI(base)) => {
            let uri = name.parse::<http::Uri>().ok().filter(|uri| uri.scheme().is_some());
            let is_name = |host: &&str| host.parse::<std::net::IpAddr>().is_err();
            let host = uri.as_ref().and_then(http::Uri::host).filter(is_name);
            host.map_or(may_overlap, |host| is_in_domain(host, base))
        }
        _ => return None,
    })
}

/// Whether a host is the domain or below it. A domain that begins with a dot has only the latter.
fn is_in_domain(host: &str, domain: &str) -> bool {
    let (host, domain) = (host.to_ascii_lowercase(), domain.to_ascii_lowercase());
    host.strip_suffix(&domain).is_some_and(|labels| {
        domain.is_empty() || domain.starts_with('.') || labels.is_empty() || labels.ends_with('.')
    })
}

/// Whether a chain without its trusted CA has a policy in common, if one of its CAs demands that.
/// The first certificate is that of the other side. Policy mappings are not followed.
pub(crate) fn has_required_policy(chain: &[&X509Certificate<'_>]) -> bool {
    let mut is_required = false;
    // `None` while every policy is possible.
    let mut common: Option<Vec<String>> = None;
    for (below, certificate) in chain.iter().enumerate() {
        let mut own = Vec::new();
        for extension in certificate.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::PolicyConstraints(limits) => {
                    let skipped = limits.require_explicit_policy;
                    is_required |= skipped.is_some_and(|skipped| skipped as usize <= below);
                }
                ParsedExtension::CertificatePolicies(policies) => {
                    own.extend(policies.iter().map(|policy| policy.policy_id.to_id_string()));
                }
                _ => {}
            }
        }
        if !own.iter().any(|policy| policy == ANY_POLICY) {
            common.get_or_insert_with(|| own.clone()).retain(|policy| own.contains(policy));
        }
    }
    !is_required || common.is_none_or(|common| !common.is_empty())
}

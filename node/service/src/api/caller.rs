//! Finds the user who has sent a request.

use std::sync::Arc;

/// Extension of a request: the common name in the verified certificate of its connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateName(pub Arc<str>);

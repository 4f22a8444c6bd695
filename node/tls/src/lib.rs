//! Certificates for members and their clients.

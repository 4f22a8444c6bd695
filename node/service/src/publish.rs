//! The task that tells the cluster a member's name and client URLs after each start.

use std::time::Duration;

use node_core::clock::sleep;
use node_core::handle::Handle;
use node_core::kv::Op;

/// Publishes this member's name and client URLs to the cluster; retries until they are replicated.
pub async fn publish(handle: Handle, name: String, client_urls: Vec<String>) {
    let member = handle.shared().member;
    loop {
        let is_published = handle.members().iter().any(|known| {
            known.id == member && known.name == name && known.client_urls == client_urls
        });
        if is_published {
            return;
        }
        let (name, client_urls) = (name.clone(), client_urls.clone());
        let op = Op::Publish { member, name, client_urls, peer_urls: Vec::new() };
        match handle.publish(op).await {
            Ok(()) => {
                tracing::info!("published the member's name and client URLs to the cluster");
                return;
            }
            Err(error) => tracing::debug!(%error, "not published yet"),
        }
        sleep(&*handle.shared().clock, Duration::from_millis(100)).await;
    }
}

//! The cluster's URLs, and clients of its members.

use anyhow::{Context as _, Result, ensure};
use etcd_client::{Client, ConnectOptions};

use crate::recording;

/// Number of members that run at the beginning.
pub(crate) const FIRST_MEMBERS: usize = 3;

/// Maximum number of members, including those that join later.
const MAX_MEMBERS: usize = 5;

/// URLs of the members. Members are numbered from 1: member 1 is `m1`.
pub(crate) struct Cluster {
    client_urls: Vec<String>,
    peer_urls: Vec<String>,
}

impl Cluster {
    /// Parses the arguments.
    pub(crate) fn new(arguments: impl Iterator<Item = String>) -> Result<Self> {
        let mut client_urls: Vec<_> = arguments.collect();
        ensure!(
            client_urls.len() == 2 * MAX_MEMBERS,
            "five client URLs and five peer URLs are needed"
        );
        let peer_urls = client_urls.split_off(MAX_MEMBERS);
        Ok(Self { client_urls, peer_urls })
    }

    /// Returns the peer URL of a member.
    pub(crate) fn peer(&self, member: usize) -> String {
        self.peer_urls[member - 1].clone()
    }

    /// Returns a client that calls only this member, so that the responding member is known.
    pub(crate) async fn client(&self, member: usize) -> Result<Box<Client>> {
        self.connect(member, ConnectOptions::new()).await
    }

    /// Returns a client of a member. Its calls are rejected while the member knows no leader.
    pub(crate) async fn client_requiring_leader(&self, member: usize) -> Result<Box<Client>> {
        self.connect(member, ConnectOptions::new().with_require_leader(true)).await
    }

    /// Returns a client of a member that has a token of this user.
    pub(crate) async fn client_of_user(
        &self,
        member: usize,
        name: &str,
        password: &str,
    ) -> Result<Box<Client>> {
        self.connect(member, ConnectOptions::new().with_user(name, password)).await
    }

    async fn connect(&self, member: usize, options: ConnectOptions) -> Result<Box<Client>> {
        let url = &self.client_urls[member - 1];
        let client = Client::connect([url], Some(options)).await;
        // The client is large, and the future of every call contains it.
        client.map(Box::new).with_context(|| format!("reach {url}"))
    }

    /// Waits until the first members have applied all committed entries, so that responses from
    /// their local state do not depend on timing. A linearizable read of any key waits for that.
    pub(crate) async fn wait_applied(&self) -> Result<()> {
        for member in 1..=FIRST_MEMBERS {
            self.client(member).await?.get("level", None).await?;
        }
        Ok(())
    }

    /// Returns the id of a member.
    pub(crate) async fn id(&self, member: usize) -> Result<u64> {
        let status = self.client(member).await?.status().await?;
        Ok(status.header().context("a status has a header")?.member_id())
    }

    /// Makes a member the leader, and waits until the first three members know this leader. Returns
    /// its id. Records nothing, because the previous leader is random.
    pub(crate) async fn make_leader(&self, member: usize) -> Result<u64> {
        let mut clients = Vec::new();
        for member in 1..=FIRST_MEMBERS {
            clients.push(self.client(member).await?);
        }
        let wanted = self.id(member).await?;
        recording::wait_until("the chosen member leads", async || {
            let mut agreed = 0;
            for client in &mut clients {
                let leader = client.status().await.ok()?.leader();
                if leader == wanted {
                    agreed += 1;
                }
            }
            if agreed == FIRST_MEMBERS {
                return Some(());
            }
            for client in &mut clients {
                // All members but the leader reject this.
                client.move_leader(wanted).await.ok();
            }
            None
        })
        .await?;
        Ok(wanted)
    }
}

# The settings that all copies share. The others are variables.
scope: lab
watchdog: {mode: "off"}
bootstrap:
  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 3}
  initdb: [{auth: scram-sha-256}]
postgresql:
  parameters: {unix_socket_directories: "", log_min_messages: panic}
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}

//! Reads the `ETCD_*` variables.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};

use super::etcd_flags;
use super::flags::ServedFlags;
use super::setting::{Origin, Setting};

/// Variables that begin with `ETCD_` but set no flag. Many images name their release in
/// `ETCD_VERSION`.
const NOT_FLAGS: [&str; 4] = ["ETCD_HELP", "ETCD_UNSUPPORTED_ARCH", "ETCD_VERIFY", "ETCD_VERSION"];

/// Returns the settings in the environment. An empty variable counts as not set.
pub(super) fn settings(
    environment: BTreeMap<String, OsString>,
    served: &ServedFlags,
    warnings: &mut Vec<String>,
) -> Vec<Setting> {
    let mut settings = Vec::new();
    for (variable, value) in environment {
        let Some(name) = variable.strip_prefix("ETCD_") else { continue };
        if value.is_empty()
            || NOT_FLAGS.contains(&variable.as_str())
            || describes_service(&variable, &value)
        {
            continue;
        }
        let name = name.to_ascii_lowercase().replace('_', "-");
        if served.kind(etcd_flags::main_name(&name)).is_some()
            || etcd_flags::treatment(&name).is_some()
        {
            settings.push(Setting::new(&name, value, Origin::Variable, variable));
        } else {
            warnings.push(format!("unrecognized environment variable {variable}"));
        }
    }
    settings
}

/// Whether Kubernetes has set this variable for a Service whose name begins with `etcd`:
/// `X_SERVICE_HOST`, `X_SERVICE_PORT[_NAME]`, `X_PORT=tcp://…` or `X_PORT_2379_TCP[_ADDR]`.
fn describes_service(variable: &str, value: &OsStr) -> bool {
    let has_port_number =
        variable.split("_PORT_").skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    variable.ends_with("_SERVICE_HOST")
        || variable.contains("_SERVICE_PORT")
        || has_port_number
        || (variable.ends_with("_PORT") && value.to_string_lossy().contains("://"))
}

//! Checks a line for `kubectl`. The terminal runs only commands and flags that name no file, no
//! other server and no program, and that end by themselves.

const COMMANDS: &str = "get describe create delete label annotate scale api-resources version";

/// Flags that take a value.
const VALUE_FLAGS: &str = "-n --namespace -l --selector -o --output --raw --from-literal --image --replicas \
     --request-timeout";

const SWITCHES: &str = "-A --all-namespaces --all --ignore-not-found --no-headers --overwrite \
                        --show-labels --wait -h --help";

/// Values of `--output`. Most others can name a file.
const FORMATS: &str = "json yaml name wide jsonpath custom-columns";

/// Checks the arguments of kubectl.
///
/// # Errors
/// A message for the user that lists the allowed words.
pub fn check_kubectl(words: &[String]) -> Result<(), String> {
    let check = |word: &str, allowed: &str| match allowed.split(' ').any(|it| it == word) {
        true => Ok(()),
        false => Err(format!("kubectl has no `{word}` here, but these: `{allowed}`")),
    };
    let (mut rest, mut command) = (words.iter().map(String::as_str), None);
    while let Some(word) = rest.next() {
        if !word.starts_with('-') {
            check(command.get_or_insert(word), COMMANDS)?;
            continue;
        }
        let (flag, value) = word.split_once('=').map_or((word, None), |(a, b)| (a, Some(b)));
        check(flag, &format!("{VALUE_FLAGS} {SWITCHES}"))?;
        if check(flag, VALUE_FLAGS).is_ok() {
            let value = value.or_else(|| rest.next()).unwrap_or_default();
            if matches!(flag, "-o" | "--output") {
                check(value.split('=').next().unwrap_or_default(), FORMATS)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_with_files_servers_or_programs_are_refused() {
        for (line, refused) in [
            ("-n kube-system get configmaps -o jsonpath={.items} -A", None),
            ("create configmap edit --from-literal=a=b", None),
            ("-n get edit configmap a", Some("`edit`")),
            ("get pods --server=other.test", Some("`--server`")),
            ("get pods -Aw", Some("`-Aw`")),
            ("create -f a.yaml", Some("`-f`")),
            ("get pods -o=jsonpath-file=a", Some("`jsonpath-file`")),
        ] {
            let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
            let why = check_kubectl(&words).err();
            assert_eq!(why.as_ref().and_then(|why| why.split(' ').nth(3)), refused, "{line}");
        }
    }
}

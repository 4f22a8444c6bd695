//! Transactions, and the syntax of their comparisons and operations.

use etcd_api::etcdserverpb as pb;
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::request_op::Request;

use super::{Context, kv, read_line};
use crate::args::{Txn, TxnLine, parse_words};
use crate::client::Timeout;
use crate::failure::{Failure, code, print};
use crate::quote::{parse_int, quote, split_words, unquote};
use crate::show::TxnOutput;

pub(crate) async fn run(context: &Context, args: &Txn) -> Result<(), Failure> {
    if !args.words.is_empty() {
        return Err(Failure::bad_args("txn command does not accept argument"));
    }
    let prompt = |text: &str| if args.interactive { print(format!("{text}\n")) } else { Ok(()) };
    prompt("compares:")?;
    let compare = read_block(|line| parse_comparison(&String::from_utf8_lossy(line)))?;
    prompt("success requests (get, put, del):")?;
    let success = read_block(parse_operation)?;
    prompt("failure requests (get, put, del):")?;
    let failure = read_block(parse_operation)?;
    let request = pb::TxnRequest { compare, success, failure };
    let response = context.client.txn(Timeout::Never, request).await?;
    context.style.print(&TxnOutput(&response))
}

/// Reads and parses lines until an empty line.
fn read_block<T>(parse: impl Fn(&[u8]) -> Result<T, Failure>) -> Result<Vec<T>, Failure> {
    let mut found = Vec::new();
    loop {
        let line = read_line().map_err(|error| invalid(error.to_string()))?;
        match line.trim_ascii() {
            [] => return Ok(found),
            line => found.push(parse(line)?),
        }
    }
}

fn invalid(text: impl Into<String>) -> Failure {
    Failure::new(code::INVALID_INPUT, text)
}

/// Parses `put …`, `get …` or `del …`.
fn parse_operation(line: &[u8]) -> Result<pb::RequestOp, Failure> {
    let words = split_words(line).map_err(invalid)?;
    let line = String::from_utf8_lossy(line);
    if words.len() < 2 {
        return Err(invalid(format!("invalid txn compare request: {line}")));
    }
    let parsed: TxnLine =
        parse_words(&words).map_err(|_| invalid(format!("invalid txn request: {line}")))?;
    let request = match parsed {
        TxnLine::Put(put) => Request::RequestPut(kv::put_request(&put, || None)?),
        TxnLine::Get(get) => Request::RequestRange(kv::range_request(&get)?),
        TxnLine::Del(del) => Request::RequestDeleteRange(kv::delete_request(&del)?),
    };
    Ok(pb::RequestOp { request: Some(request) })
}

/// Parses `target("key") op "value"`.
fn parse_comparison(line: &str) -> Result<pb::Compare, Failure> {
    let malformed = || format!("malformed comparison: {line}");
    let (target, rest) = line.split_once('(').ok_or_else(|| invalid(malformed()))?;
    let (key, op, value) = split_comparison(rest);
    let (Some(key), Some(op), Some(value)) = (&key, &op, &value) else {
        return Err(invalid(format!(
            "{}; got {target}({}) {} {}",
            malformed(),
            quote(&key.unwrap_or_default()),
            op.unwrap_or_default(),
            quote(&value.unwrap_or_default()),
        )));
    };
    let text = String::from_utf8_lossy(value);
    let number = |radix| {
        parse_int(&text, radix).map_err(|_| invalid(format!("invalid txn compare request: {line}")))
    };
    let (target, union) = match target {
        "ver" | "version" => (CompareTarget::Version, TargetUnion::Version(number(10)?)),
        "c" | "create" => (CompareTarget::Create, TargetUnion::CreateRevision(number(10)?)),
        "m" | "mod" => (CompareTarget::Mod, TargetUnion::ModRevision(number(10)?)),
        "val" | "value" => (CompareTarget::Value, TargetUnion::Value(value.clone().into())),
        // A lease id is hexadecimal, as it is printed everywhere. (etcdctl panics here.)
        "lease" => (CompareTarget::Lease, TargetUnion::Lease(number(16)?)),
        other => return Err(invalid(format!("{} (unknown target {other})", malformed()))),
    };
    let result = match op.as_str() {
        "=" => CompareResult::Equal,
        "!=" => CompareResult::NotEqual,
        "<" => CompareResult::Less,
        ">" => CompareResult::Greater,
        // etcdctl panics here.
        other => return Err(invalid(format!("{} (unknown operator {other})", malformed()))),
    };
    Ok(pb::Compare {
        result: result.into(),
        target: target.into(),
        key: key.clone().into(),
        range_end: Default::default(),
        target_union: Some(union),
    })
}

/// Key, operator and value of a comparison; `None` from the first invalid part on.
type ComparisonParts = (Option<Vec<u8>>, Option<String>, Option<Vec<u8>>);

/// Splits the text after the opening parenthesis: `"key") op "value"`.
fn split_comparison(text: &str) -> ComparisonParts {
    let Some((key, rest)) = unquote(text.trim_start()) else {
        return (None, None, None);
    };
    let begins_with_space = |text: &str| text.starts_with(char::is_whitespace);
    let Some(rest) = rest.strip_prefix(')').filter(|rest| begins_with_space(rest)) else {
        return (Some(key), None, None);
    };
    let rest = rest.trim_start();
    let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
    let (op, rest) = rest.split_at(end);
    if op.is_empty() {
        return (Some(key), None, None);
    }
    let value = unquote(rest.trim_start()).map(|(value, _)| value);
    (Some(key), Some(op.to_owned()), value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comparisons_are_parsed() {
        let check = |line: &str, target: CompareTarget, result: CompareResult, key: &str| {
            let read = parse_comparison(line).expect(line);
            assert_eq!((read.target(), read.result()), (target, result), "{line}");
            assert_eq!(read.key, key, "{line}");
        };
        check("value(\"a\") = \"1\"", CompareTarget::Value, CompareResult::Equal, "a");
        check("val(\"a b\") != \"\"", CompareTarget::Value, CompareResult::NotEqual, "a b");
        check("mod(\"a\")  >  \"7\" more", CompareTarget::Mod, CompareResult::Greater, "a");
        check("c(`a`) < \"7\"", CompareTarget::Create, CompareResult::Less, "a");
        check("version(\"a\") = \"0\"", CompareTarget::Version, CompareResult::Equal, "a");
        let lease = parse_comparison("lease(\"a\") = \"7f\"").expect("a lease");
        assert_eq!(lease.target_union, Some(TargetUnion::Lease(127)));
    }

    #[test]
    fn invalid_comparisons_give_etcdctls_errors() {
        let check = |line: &str, expected: &str| {
            let failure = parse_comparison(line).expect_err(line);
            assert_eq!((failure.code, failure.text.as_str()), (3, expected));
        };
        check("value \"a\" = 1", "malformed comparison: value \"a\" = 1");
        check("value(a) = \"1\"", "malformed comparison: value(a) = \"1\"; got value(\"\")  \"\"");
        check(
            "value(\"a\") = 1",
            "malformed comparison: value(\"a\") = 1; got value(\"a\") = \"\"",
        );
        check("mod(\"a\")!=\"0\"", "malformed comparison: mod(\"a\")!=\"0\"; got mod(\"a\")  \"\"");
        check(
            "foo(\"a\") = \"1\"",
            "malformed comparison: foo(\"a\") = \"1\" (unknown target foo)",
        );
        check("mod(\"a\") = \"x\"", "invalid txn compare request: mod(\"a\") = \"x\"");
    }

    #[test]
    fn operations_are_parsed() {
        let read =
            |line: &str| parse_operation(line.as_bytes()).expect(line).request.expect("a request");
        let Request::RequestPut(put) = read("put 'a b' \"c\\td\" --prev-kv") else {
            panic!("a put");
        };
        assert_eq!(
            (put.key.as_ref(), put.value.as_ref(), put.prev_kv),
            (&b"a b"[..], &b"c\td"[..], true)
        );
        let Request::RequestRange(get) = read("get a --prefix --limit=3") else {
            panic!("a get");
        };
        assert_eq!((get.range_end.as_ref(), get.limit), (&b"b"[..], 3));
        let Request::RequestDeleteRange(del) = read("del a --from-key") else {
            panic!("a del");
        };
        assert_eq!(del.range_end.as_ref(), b"\0");
    }

    #[test]
    fn invalid_operations_are_errors() {
        let check = |line: &str, code: u8, expected: &str| {
            let failure = parse_operation(line.as_bytes()).expect_err(line);
            assert_eq!((failure.code, failure.text.as_str()), (code, expected));
        };
        check("put", 3, "invalid txn compare request: put");
        check("foo a b", 3, "invalid txn request: foo a b");
        check("get a --bogus", 3, "invalid txn request: get a --bogus");
        check("put a", 128, "put command needs 1 argument and input from stdin or 2 arguments");
    }
}

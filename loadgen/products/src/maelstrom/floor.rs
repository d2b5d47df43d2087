//! A node that keeps its keys and its set in memory, and sends nothing but answers.

use std::collections::{BTreeSet, HashMap};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};

use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
struct Message<'a> {
    src: &'a str,
    dest: &'a str,
    #[serde(borrow)]
    body: Body<'a>,
}

#[derive(Deserialize)]
struct Body<'a> {
    r#type: &'a str,
    msg_id: u64,
    key: Option<u64>,
    from: Option<u64>,
    #[serde(default, alias = "to", alias = "element")]
    value: u64,
}

/// Answers the requests of `lin-kv` and `g-set` until the input ends.
pub fn serve(input: &mut dyn Read, output: &mut dyn Write) -> io::Result<()> {
    let (mut keys, mut set) = (HashMap::new(), BTreeSet::new());
    each_line(input, output, |line, output| {
        let Message { src, dest, body } = serde_json::from_str(line)?;
        let (kind, id) = (body.r#type, body.msg_id);
        write!(output, r#"{{"src":"{dest}","dest":"{src}","body":{{"in_reply_to":{id},"#)?;
        match (kind, body.key, body.key.and_then(|key| keys.get(&key))) {
            ("read", None, _) => {
                write!(output, r#""type":"read_ok","value":{}"#, serde_json::to_string(&set)?)
            }
            ("read", _, Some(value)) => write!(output, r#""type":"read_ok","value":{value}"#),
            ("read" | "cas", _, None) => write!(output, r#""type":"error","code":20"#),
            ("cas", _, value) if value != body.from.as_ref() => write!(output, r#""type":"error","code":22"#),
            (_, key, _) => {
                keys.extend(key.map(|key| (key, body.value)));
                set.extend((kind == "add").then_some(body.value));
                write!(output, r#""type":"{kind}_ok""#)
            }
        }?;
        output.write_all(b"}}\n")
    })
}

/// Acknowledges every request until the input ends. `answer` returns the further fields for the body of a request.
pub fn acknowledge(
    input: &mut dyn Read,
    output: &mut dyn Write,
    answer: &mut dyn FnMut(&Value) -> Value,
) -> io::Result<()> {
    each_line(input, output, |line, output| {
        let message: Value = serde_json::from_str(line)?;
        let (request, mut reply) =
            (&message["body"], json!({ "src": message["dest"], "dest": message["src"] }));
        reply["body"] = answer(request);
        reply["body"]["type"] = format!("{}_ok", request["type"].as_str().unwrap_or_default()).into();
        reply["body"]["in_reply_to"] = request["msg_id"].clone();
        serde_json::to_writer(&mut *output, &reply)?;
        output.write_all(b"\n")
    })
}

/// The answers to lines that arrive together leave together.
fn each_line(
    input: &mut dyn Read,
    output: &mut dyn Write,
    mut answer: impl FnMut(&str, &mut BufWriter<&mut dyn Write>) -> io::Result<()>,
) -> io::Result<()> {
    let (mut input, mut output) =
        (BufReader::with_capacity(64 << 10, input), BufWriter::with_capacity(64 << 10, output));
    let mut line = String::new();
    while input.read_line(&mut line)? > 0 {
        answer(&line, &mut output)?;
        line.clear();
        if input.buffer().is_empty() {
            output.flush()?;
        }
    }
    Ok(())
}

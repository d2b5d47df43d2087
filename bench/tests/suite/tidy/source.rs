//! The packages of the workspace and their modules, without the code of tests.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};
use rayon::prelude::*;
use syn::Item;

use super::names::Names;
use crate::in_repository;

pub(super) static PACKAGES: LazyLock<Vec<Package>> = LazyLock::new(|| {
    let members = manifest("")["workspace"]["members"].as_array().unwrap().clone();
    members.par_iter().map(|folder| Package::read(folder.as_str().unwrap())).collect()
});

/// A path in Rust, such as `format`, `cell`, `Cell`.
pub(super) type Segments = Vec<String>;

pub(super) struct Package {
    pub name: String,
    pub folder: String,
    pub manifest: toml::Table,
    /// By their paths from the root of the library. A package without a library has the modules of its program.
    pub modules: BTreeMap<Segments, Module>,
}

#[derive(Default)]
pub(super) struct Module {
    /// From the root of the repository.
    pub file: String,
    pub strings: BTreeSet<String>,
    /// Those that begin with `crate` or `super`, in imports and elsewhere.
    pub paths: BTreeSet<Segments>,
    pub names: Names,
    /// Whether it has the attribute `doc(hidden)`.
    pub hides_items: bool,
}

pub(super) fn manifest(folder: &str) -> toml::Table {
    fs::read_to_string(in_repository(folder).join("Cargo.toml")).unwrap().parse().unwrap()
}

impl Package {
    fn read(folder: &str) -> Self {
        let manifest = manifest(folder);
        let name = manifest["package"]["name"].as_str().unwrap().to_owned();
        let mut package = Self { name, folder: folder.to_owned(), manifest, modules: BTreeMap::new() };
        package.read_file(&[], package.first_file(&["src/lib.rs".into(), "src/main.rs".into()]));
        package
    }

    /// The names of the packages that it needs: for itself, its tests or its build, on any platform.
    pub(super) fn dependencies(&self) -> impl Iterator<Item = &str> {
        let targets = self.manifest.get("target").into_iter().flat_map(|it| it.as_table().unwrap().values());
        let tables = targets.map(|target| target.as_table().unwrap()).chain([&self.manifest]).flatten();
        tables
            .filter(|(key, _)| key.ends_with("dependencies"))
            .flat_map(|(_, listed)| listed.as_table().unwrap())
            .map(|(key, entry)| entry.get("package").and_then(toml::Value::as_str).unwrap_or(key))
    }

    fn first_file(&self, choices: &[PathBuf]) -> String {
        let mut files = choices.iter().map(|file| Path::new(&self.folder).join(file).display().to_string());
        files.find(|file| in_repository(file).exists()).unwrap_or_else(|| {
            panic!("{} has none of {choices:?}: put each module into the file of its name", self.folder)
        })
    }

    fn read_file(&mut self, path: &[String], file: String) {
        let tokens = fs::read_to_string(in_repository(&file)).unwrap().parse().unwrap();
        let outline = self.scan(path, tokens, true);
        let parsed: syn::File = syn::parse2(outline).unwrap_or_else(|error| panic!("{file}: {error}"));
        self.declare(path, &file, &parsed.items);
    }

    fn declare(&mut self, path: &[String], file: &str, items: &[Item]) {
        let module = self.module(path);
        (module.file, module.names) = (file.to_owned(), Names::of(items));
        for item in items {
            let Item::Mod(inner) = item else { continue };
            let path = [path, &[inner.ident.to_string()]].concat();
            let stem = Path::new("src").join(path.join("/"));
            match &inner.content {
                Some((_, items)) => self.declare(&path, file, items),
                None => {
                    self.read_file(&path, self.first_file(&[stem.with_extension("rs"), stem.join("mod.rs")]))
                }
            }
        }
    }

    /// Notes the strings and paths of a module, outside its tests and comments. Returns its outline if that is wanted: the same tokens
    /// with empty functions. `syn` would take seconds to parse them all.
    fn scan(&mut self, path: &[String], tokens: TokenStream, is_outlined: bool) -> TokenStream {
        let tokens = Vec::from_iter(tokens);
        let (mut rest, mut outline, mut is_in_function) = (&tokens[..], Vec::new(), false);
        while let [token, after @ ..] = rest {
            let mut next = after;
            let mut outlined = None;
            match token {
                TokenTree::Punct(punct) => match punct.as_char() {
                    '#' if let Some(after) = after_test_or_comment(after) => {
                        rest = after;
                        continue;
                    }
                    ';' => is_in_function = false,
                    _ => {}
                },
                TokenTree::Ident(word) => match (&word.to_string()[..], after) {
                    ("fn", [TokenTree::Ident(_), ..]) => is_in_function = true,
                    ("doc", [TokenTree::Group(how), ..]) if how.to_string() == "(hidden)" => {
                        self.module(path).hides_items = true;
                    }
                    ("crate" | "super", [colon, ..]) if is(colon, ':') => {
                        self.module(path).paths.extend(paths(rest));
                        // The path is taken whole, with any further `super`.
                        let length = rest
                            .iter()
                            .take_while(|it| is(it, ':') || is_word(it, &["crate", "super"]))
                            .count();
                        outline.extend_from_slice(&rest[..length]);
                        rest = &rest[length..];
                        continue;
                    }
                    ("mod", [name, TokenTree::Group(body), after @ ..]) => {
                        outline.extend([token.clone(), name.clone()]);
                        let inner =
                            self.scan(&[path, &[name.to_string()]].concat(), body.stream(), is_outlined);
                        (outlined, next) = (Some(Group::new(Delimiter::Brace, inner)), after);
                    }
                    _ => {}
                },
                TokenTree::Literal(literal) => {
                    if let Some(text) = literal.to_string().trim_end_matches('#').strip_suffix('"') {
                        self.module(path)
                            .strings
                            .extend(text.split_once('"').map(|(_, text)| text.to_owned()));
                    }
                }
                TokenTree::Group(group) => {
                    let is_emptied = is_in_function && group.delimiter() != Delimiter::Bracket;
                    let inner = self.scan(path, group.stream(), is_outlined && !is_emptied);
                    is_in_function &= group.delimiter() != Delimiter::Brace;
                    outlined = is_outlined.then(|| Group::new(group.delimiter(), inner));
                }
            }
            if is_outlined {
                outline.push(outlined.map_or_else(|| token.clone(), TokenTree::Group));
            }
            rest = next;
        }
        if is_outlined { outline.into_iter().collect() } else { TokenStream::new() }
    }

    fn module(&mut self, path: &[String]) -> &mut Module {
        self.modules.entry(path.to_vec()).or_default()
    }
}

fn is(token: &TokenTree, character: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == character)
}

fn is_word(token: &TokenTree, words: &[&str]) -> bool {
    matches!(token, TokenTree::Ident(word) if words.iter().any(|it| word == it))
}

/// Of the tokens after a `#`, those after its doc comment, or after the item or field that has `#[cfg(test)]`; `None` for other attributes.
fn after_test_or_comment(tokens: &[TokenTree]) -> Option<&[TokenTree]> {
    let ([TokenTree::Group(attribute), rest @ ..]
    | [TokenTree::Punct(_), TokenTree::Group(attribute), rest @ ..]) = tokens
    else {
        return None;
    };
    match &Vec::from_iter(attribute.stream())[..] {
        [name, equals, ..] if is_word(name, &["doc"]) && is(equals, '=') => Some(rest),
        [name, condition] if is_word(name, &["cfg"]) && condition.to_string() == "(test)" => {
            // A comma ends a field, but not an item.
            let mut is_item = false;
            let end = rest.iter().position(|token| {
                is_item |=
                    is_word(token, &["fn", "impl", "struct", "enum", "trait", "type", "const", "static"]);
                let is_block = matches!(token, TokenTree::Group(it) if it.delimiter() == Delimiter::Brace);
                is_block || is(token, ';') || is(token, ',') && !is_item
            });
            let rest = &rest[end.map_or(rest.len(), |end| end + 1)..];
            Some(&rest[rest.iter().take_while(|it| is(it, ';') || is(it, ',')).count()..])
        }
        _ => None,
    }
}

/// The path at the beginning of these tokens, or all paths of a tree such as `a::{b, c::d}`.
fn paths(tokens: &[TokenTree]) -> Vec<Segments> {
    match tokens {
        [TokenTree::Ident(first), colon, second, rest @ ..] if is(colon, ':') && is(second, ':') => {
            paths(rest).into_iter().map(|rest| [vec![first.to_string()], rest].concat()).collect()
        }
        [TokenTree::Ident(last), ..] => vec![vec![last.to_string()]],
        [TokenTree::Group(tree), ..] => Vec::from_iter(tree.stream())
            .split(|it| is(it, ','))
            .filter(|it| !it.is_empty())
            .flat_map(paths)
            .collect(),
        _ => vec![Vec::new()],
    }
}

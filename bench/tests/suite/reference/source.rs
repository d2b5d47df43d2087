//! The doc comments of structs and enums, under the names that serde gives their fields and variants.

use std::fs;

use qlab_kernel::limits::BATCH_BYTES_MAX;
use syn::{
    Attribute, Expr, ExprLit, GenericArgument, Item, ItemEnum, ItemStruct, Lit, LitStr, Meta, PathArguments,
    Type,
};

use crate::in_repository;

/// The items of some files.
pub(super) struct Source {
    items: Vec<Item>,
    /// What `None` is for a user.
    none: &'static str,
}

/// A field that serde reads or writes.
pub(super) struct Field {
    /// With the names of outer fields: `limits.commands_max`.
    pub name: String,
    /// The same path in Rust.
    pub path: Vec<String>,
    pub doc: String,
    /// Name of its type, without `Option` or `Vec`.
    pub of: String,
}

impl Source {
    pub(super) fn read(files: &[String], none: &'static str) -> Self {
        let items =
            |file: &String| syn::parse_file(&fs::read_to_string(in_repository(file)).unwrap()).unwrap().items;
        Self { items: files.iter().flat_map(items).collect(), none }
    }

    /// The fields of a struct. Those of an inner struct of these files follow the field that has it.
    pub(super) fn fields(&self, of: &str) -> Vec<Field> {
        let Some(item) = self.structure(of) else { return Vec::new() };
        let with_inner = |field: &syn::Field| {
            let own = field.ident.as_ref().unwrap().to_string();
            let name = serde(&field.attrs, "rename").unwrap_or_else(|| own.clone());
            let outer =
                Field { name, path: vec![own], doc: self.doc(&field.attrs), of: innermost(&field.ty) };
            let within = |inner: Field| Field {
                name: format!("{}.{}", outer.name, inner.name),
                path: [outer.path.clone(), inner.path].concat(),
                ..inner
            };
            let inner: Vec<Field> = self.fields(&outer.of).into_iter().map(within).collect();
            [outer].into_iter().chain(inner)
        };
        let is_used = |field: &&syn::Field| field.ident.is_some() && serde(&field.attrs, "skip").is_none();
        item.fields.iter().filter(is_used).flat_map(with_inner).collect()
    }

    /// The values of an enum, each with its documentation.
    pub(super) fn values(&self, of: &str) -> Vec<(String, String)> {
        let Some(item) = self.enumeration(of) else { return Vec::new() };
        let rule = serde(&item.attrs, "rename_all").unwrap_or_default();
        let value = |variant: &syn::Variant| {
            let name =
                serde(&variant.attrs, "rename").unwrap_or_else(|| renamed(&variant.ident.to_string(), &rule));
            (name, self.doc(&variant.attrs))
        };
        item.variants.iter().map(value).collect()
    }

    pub(super) fn field_doc(&self, of: &str, name: &str) -> Option<String> {
        let is_named = |field: &&syn::Field| field.ident.as_ref().is_some_and(|own| own == name);
        Some(self.doc(&self.structure(of)?.fields.iter().find(is_named)?.attrs))
    }

    fn structure(&self, name: &str) -> Option<&ItemStruct> {
        self.items.iter().find_map(|item| match item {
            Item::Struct(item) if item.ident == name => Some(item),
            _ => None,
        })
    }

    fn enumeration(&self, name: &str) -> Option<&ItemEnum> {
        self.items.iter().find_map(|item| match item {
            Item::Enum(item) if item.ident == name => Some(item),
            _ => None,
        })
    }

    /// A doc comment on one line, without Rust's links. One that only links to another item becomes the comment of that item.
    fn doc(&self, attributes: &[Attribute]) -> String {
        let line = |attribute: &Attribute| match &attribute.meta {
            Meta::NameValue(doc) if doc.path.is_ident("doc") => match &doc.value {
                Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => Some(text.value().trim().to_owned()),
                _ => None,
            },
            _ => None,
        };
        let text = attributes.iter().filter_map(line).collect::<Vec<_>>().join(" ");
        let link = text.trim_start_matches("See ").strip_prefix("[`").and_then(|rest| rest.split_once("`]"));
        let target = link.filter(|(_, rest)| !rest.contains(' ')).and_then(|(target, _)| {
            match target.split_once("::") {
                Some((of, field)) => self.field_doc(of, field),
                None => Some(self.doc(&self.enumeration(target)?.attrs)),
            }
        });
        let constants = [
            ("[`BATCH_BYTES_MAX`]", BATCH_BYTES_MAX.to_string()),
            ("[`OUTAGE`]", format!("`{}`", qlab_report::OUTAGE)),
            ("[`OVERLOAD_KIND`]", format!("`{}`", qlab_report::OVERLOAD_KIND)),
            ("[`TRANSFER_LEADER`]", format!("`{}`", qlab_report::TRANSFER_LEADER)),
            ("`None`", self.none.to_owned()),
        ];
        let text =
            constants.iter().fold(target.unwrap_or(text), |text, (name, value)| text.replace(name, value));
        assert!(!text.contains("[`"), "a user cannot follow the link in this comment: {text}");
        text
    }
}

/// The value of a key in `#[serde(…)]`; empty if the key has none.
fn serde(attributes: &[Attribute], key: &str) -> Option<String> {
    let mut found = None;
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("serde")) {
        let parsed = attribute.parse_nested_meta(|meta| {
            let value = if meta.input.peek(syn::Token![=]) {
                meta.value()?.parse::<LitStr>()?.value()
            } else {
                String::new()
            };
            if meta.path.is_ident(key) {
                found = Some(value);
            }
            Ok(())
        });
        parsed.unwrap();
    }
    found
}

fn innermost(of: &Type) -> String {
    let Type::Path(of) = of else { return String::new() };
    let last = of.path.segments.last().unwrap();
    match &last.arguments {
        PathArguments::AngleBracketed(inner)
            if let Some(GenericArgument::Type(inner)) = inner.args.last() =>
        {
            innermost(inner)
        }
        _ => last.ident.to_string(),
    }
}

/// The name of a variant under one of serde's rules.
pub(super) fn renamed(variant: &str, rule: &str) -> String {
    let separator = rule.chars().find(|character| ['-', '_'].contains(character));
    let mut name = String::new();
    for character in variant.chars() {
        name.extend(separator.filter(|_| character.is_uppercase() && !name.is_empty()));
        name.push(character);
    }
    if rule.starts_with(char::is_uppercase) { name.to_uppercase() } else { name.to_lowercase() }
}

//! What a path refers to within a crate, and which names other crates can see. Items that a macro declares are not seen.

use std::collections::{BTreeMap, BTreeSet};

use syn::{Attribute, Fields, Ident, ImplItem, Item, Meta, TraitItem, Type, UseTree, Visibility};

use super::source::{PACKAGES, Package, Segments};

/// Most imports that are followed from a name to its item. Imports with `*` may form circles.
const HOPS_MAX: usize = 6;
const GLOB: &str = "*";

/// The names in one module.
#[derive(Default)]
pub(super) struct Names {
    declared: Vec<Declared>,
    /// The public members of each `impl` block, with the path of its type.
    members: Vec<(Segments, Vec<String>)>,
    macros: Vec<String>,
}

struct Declared {
    name: String,
    /// Whether it is `pub`, and not `#[doc(hidden)]`.
    is_public: bool,
    kind: Kind,
}

enum Kind {
    Module,
    /// With its public fields, its variants, or the members of a trait.
    Item(Vec<String>),
    Import(Segments),
}

/// A module, or an item with the path of its module.
type Target<'a> = (Segments, Option<(&'a str, &'a [String])>);

impl Names {
    pub(super) fn of(items: &[Item]) -> Self {
        let mut names = Self::default();
        items.iter().for_each(|item| names.add(item));
        names
    }

    fn add(&mut self, item: &Item) {
        let plain = Kind::Item(Vec::new());
        let (name, visibility, attributes, kind) = match item {
            Item::Mod(it) => (&it.ident, &it.vis, &it.attrs, Kind::Module),
            Item::Const(it) => (&it.ident, &it.vis, &it.attrs, plain),
            Item::Static(it) => (&it.ident, &it.vis, &it.attrs, plain),
            Item::Type(it) => (&it.ident, &it.vis, &it.attrs, plain),
            Item::Fn(it) => (&it.sig.ident, &it.vis, &it.attrs, plain),
            Item::Struct(it) => (&it.ident, &it.vis, &it.attrs, Kind::Item(fields(&it.fields, None))),
            Item::Enum(it) => {
                let shown = it.variants.iter().filter(|variant| !is_hidden(&variant.attrs));
                let members =
                    shown.flat_map(|it| [vec![it.ident.to_string()], fields(&it.fields, Some(&it.ident))]);
                (&it.ident, &it.vis, &it.attrs, Kind::Item(members.flatten().collect()))
            }
            Item::Trait(it) => {
                (&it.ident, &it.vis, &it.attrs, Kind::Item(it.items.iter().filter_map(of_trait).collect()))
            }
            Item::Use(it) => return self.import(&it.tree, &[], is_public(&it.vis, &it.attrs)),
            Item::Impl(it)
                if let Type::Path(of) = &*it.self_ty
                    && !is_hidden(&it.attrs) =>
            {
                let of = of.path.segments.iter().map(|segment| segment.ident.to_string()).collect();
                return self.members.push((of, it.items.iter().filter_map(of_impl).collect()));
            }
            Item::Macro(it) if it.attrs.iter().any(|it| it.path().is_ident("macro_export")) => {
                return self
                    .macros
                    .extend(it.ident.iter().filter(|_| !is_hidden(&it.attrs)).map(Ident::to_string));
            }
            _ => return,
        };
        self.declared.push(Declared {
            name: name.to_string(),
            is_public: is_public(visibility, attributes),
            kind,
        });
    }

    fn import(&mut self, tree: &UseTree, outer: &[String], is_public: bool) {
        let with = |last: &Ident| {
            [outer, &[last.to_string()][..usize::from(last != "self" || outer.is_empty())]].concat()
        };
        let (name, path) = match tree {
            UseTree::Path(it) => return self.import(&it.tree, &with(&it.ident), is_public),
            UseTree::Group(it) => return it.items.iter().for_each(|it| self.import(it, outer, is_public)),
            UseTree::Name(it) => (with(&it.ident).pop().unwrap(), with(&it.ident)),
            UseTree::Rename(it) => (it.rename.to_string(), with(&it.ident)),
            UseTree::Glob(_) => (GLOB.to_owned(), outer.to_vec()),
        };
        self.declared.push(Declared { name, is_public, kind: Kind::Import(path) });
    }
}

fn is_hidden(attributes: &[Attribute]) -> bool {
    let hides = |meta: &Meta| matches!(meta, Meta::List(it) if it.path.is_ident("doc") && it.tokens.to_string() == "hidden");
    attributes.iter().any(|attribute| hides(&attribute.meta))
}

fn is_public(visibility: &Visibility, attributes: &[Attribute]) -> bool {
    matches!(visibility, Visibility::Public(_)) && !is_hidden(attributes)
}

/// The named fields of a struct or a variant that other crates see.
fn fields(fields: &Fields, variant: Option<&Ident>) -> Vec<String> {
    let name = |field: &syn::Field| match (field.ident.as_ref()?, variant) {
        (name, Some(variant)) => Some(format!("{variant}.{name}")),
        (name, None) => is_public(&field.vis, &field.attrs).then(|| format!(".{name}")),
    };
    fields.iter().filter_map(name).collect()
}

fn of_trait(member: &TraitItem) -> Option<String> {
    let (name, attributes) = match member {
        TraitItem::Const(it) => (&it.ident, &it.attrs),
        TraitItem::Fn(it) => (&it.sig.ident, &it.attrs),
        TraitItem::Type(it) => (&it.ident, &it.attrs),
        _ => return None,
    };
    (!is_hidden(attributes)).then(|| name.to_string())
}

fn of_impl(member: &ImplItem) -> Option<String> {
    match member {
        ImplItem::Const(it) if is_public(&it.vis, &it.attrs) => Some(it.ident.to_string()),
        ImplItem::Fn(it) if is_public(&it.vis, &it.attrs) => Some(it.sig.ident.to_string()),
        _ => None,
    }
}

impl Package {
    /// The modules that declare what a path refers to, as it is written in the module `from`.
    pub(super) fn homes(&self, from: &[String], path: &[String]) -> Vec<Segments> {
        // The end of a path may name a member, or an item that a macro declares.
        let mut beginnings =
            (1..=path.len()).rev().map(|length| self.resolve(from, &path[..length], HOPS_MAX));
        beginnings.find(|it| !it.is_empty()).into_iter().flatten().map(|(module, _)| module).collect()
    }

    /// Nothing for a path into another crate. A module and a function may have the same path.
    fn resolve(&self, from: &[String], path: &[String], hops: usize) -> Vec<Target<'_>> {
        let step = |targets: Vec<Target<'_>>, name: &String| {
            let modules = targets.into_iter().filter(|(_, item)| item.is_none());
            let within = |(module, _): Target<'_>| match &name[..] {
                "crate" => vec![(Vec::new(), None)],
                "self" => vec![(module, None)],
                "super" => vec![(module[..module.len().saturating_sub(1)].to_vec(), None)],
                _ => self.find(&module, name, hops),
            };
            modules.flat_map(within).collect()
        };
        path.iter().fold(vec![(from.to_vec(), None)], step)
    }

    fn find(&self, module: &[String], name: &str, hops: usize) -> Vec<Target<'_>> {
        let named = |name| self.modules[module].names.declared.iter().filter(move |it| it.name == name);
        if hops == 0 || named(name).next().is_some() {
            return named(name).flat_map(|it| self.targets(module, it, hops)).collect();
        }
        let globs = named(GLOB).flat_map(|it| self.targets(module, it, hops / 2));
        globs
            .filter(|(_, item)| item.is_none())
            .flat_map(|(module, _)| self.find(&module, name, hops - 1))
            .collect()
    }

    fn targets<'a>(&'a self, module: &[String], declared: &'a Declared, hops: usize) -> Vec<Target<'a>> {
        match &declared.kind {
            Kind::Module => vec![([module, std::slice::from_ref(&declared.name)].concat(), None)],
            Kind::Item(members) => vec![(module.to_vec(), Some((&declared.name, members)))],
            Kind::Import(_) if hops == 0 => Vec::new(),
            Kind::Import(path) => self.resolve(module, path, hops - 1),
        }
    }

    /// Each public path of a module or an item, with the public members of that item. The file that declares it does not matter.
    pub(super) fn public_names(&self) -> BTreeMap<String, BTreeSet<String>> {
        let root = self.name.replace('-', "_");
        let macros = self.modules.values().flat_map(|module| &module.names.macros);
        let mut names = BTreeMap::from_iter(macros.map(|name| (format!("{root}::{name}!"), BTreeSet::new())));
        self.export(&(Vec::new(), None), &root, &mut names);
        names
    }

    /// Adds the public names of a target, which other crates reach by `path`.
    fn export(&self, target: &Target<'_>, path: &str, names: &mut BTreeMap<String, BTreeSet<String>>) {
        let (module, None) = target else {
            return names.entry(path.to_owned()).or_default().extend(self.members(target).cloned());
        };
        for declared in self.modules[module].names.declared.iter().filter(|it| it.is_public) {
            let path =
                if declared.name == GLOB { path.to_owned() } else { format!("{path}::{}", declared.name) };
            names.entry(path.clone()).or_default();
            for inner in self.targets(module, declared, HOPS_MAX).iter().filter(|it| *it != target) {
                self.export(inner, &path, names);
            }
            if let Kind::Import(import) = &declared.kind
                && let Some(other) = PACKAGES.iter().find(|it| it.name.replace('-', "_") == import[0])
            {
                other
                    .resolve(&[], &import[1..], HOPS_MAX)
                    .iter()
                    .for_each(|it| other.export(it, &path, names));
            }
        }
    }

    /// The public members of an item, with those of its `impl` blocks.
    fn members<'a>(&'a self, target: &Target<'a>) -> impl Iterator<Item = &'a String> {
        let (name, own) = target.1.unwrap_or_default();
        let blocks =
            self.modules.iter().flat_map(|(path, it)| it.names.members.iter().map(move |it| (path, it)));
        let blocks = blocks.filter(move |(path, (of, _))| {
            of.last().is_some_and(|it| it == name) && self.resolve(path, of, HOPS_MAX).contains(target)
        });
        blocks.flat_map(|(_, (_, members))| members).chain(own)
    }
}

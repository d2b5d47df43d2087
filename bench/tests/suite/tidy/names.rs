//! What a path refers to within a crate. Items that a macro declares are not seen.

use syn::{Ident, Item, UseTree};

use super::source::{Package, Segments};

/// Most imports that are followed from a name to its item. Imports with `*` may form circles.
const HOPS_MAX: usize = 6;
const GLOB: &str = "*";

/// The names in one module.
#[derive(Default)]
pub(super) struct Names(Vec<Declared>);

struct Declared {
    name: String,
    kind: Kind,
}

enum Kind {
    Module,
    Item,
    Import(Segments),
}

/// A module, or the path of an item's module with the name of the item.
type Target<'a> = (Segments, Option<&'a str>);

impl Names {
    pub(super) fn of(items: &[Item]) -> Self {
        let mut names = Self::default();
        items.iter().for_each(|item| names.add(item));
        names
    }

    fn add(&mut self, item: &Item) {
        let (name, kind) = match item {
            Item::Mod(it) => (&it.ident, Kind::Module),
            Item::Const(it) => (&it.ident, Kind::Item),
            Item::Static(it) => (&it.ident, Kind::Item),
            Item::Type(it) => (&it.ident, Kind::Item),
            Item::Fn(it) => (&it.sig.ident, Kind::Item),
            Item::Struct(it) => (&it.ident, Kind::Item),
            Item::Enum(it) => (&it.ident, Kind::Item),
            Item::Trait(it) => (&it.ident, Kind::Item),
            Item::Use(it) => return self.import(&it.tree, &[]),
            _ => return,
        };
        self.0.push(Declared { name: name.to_string(), kind });
    }

    fn import(&mut self, tree: &UseTree, outer: &[String]) {
        let with = |last: &Ident| {
            [outer, &[last.to_string()][..usize::from(last != "self" || outer.is_empty())]].concat()
        };
        let (name, path) = match tree {
            UseTree::Path(it) => return self.import(&it.tree, &with(&it.ident)),
            UseTree::Group(it) => return it.items.iter().for_each(|it| self.import(it, outer)),
            UseTree::Name(it) => (with(&it.ident).pop().unwrap(), with(&it.ident)),
            UseTree::Rename(it) => (it.rename.to_string(), with(&it.ident)),
            UseTree::Glob(_) => (GLOB.to_owned(), outer.to_vec()),
        };
        self.0.push(Declared { name, kind: Kind::Import(path) });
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
        let named = |name| self.modules[module].names.0.iter().filter(move |it| it.name == name);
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
            Kind::Item => vec![(module.to_vec(), Some(&declared.name))],
            Kind::Import(_) if hops == 0 => Vec::new(),
            Kind::Import(path) => self.resolve(module, path, hops - 1),
        }
    }
}

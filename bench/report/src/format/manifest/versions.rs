//! The versions of products, in all formats.

use std::collections::BTreeMap;

use super::Manifest;

/// The only product of formats 1 to 3. Its version has a field of its own.
const ETCD: &str = "etcd";

impl Manifest {
    pub(crate) fn set_version(&mut self, product: &str, version: &str) {
        self.versions.insert(product.to_owned(), version.to_owned());
        self.etcd_version = self.versions.get(ETCD).cloned();
    }

    /// The versions of the products, in any format.
    pub(crate) fn all_versions(&self) -> BTreeMap<&str, &str> {
        let versions = self.versions.iter().map(|(product, version)| (&product[..], &version[..]));
        versions.chain(self.etcd_version.as_deref().map(|version| (ETCD, version))).collect()
    }

    /// Whether a system is a product, even if its version is unknown.
    pub(crate) fn is_product(&self, system: &str) -> bool {
        system == ETCD || self.versions.contains_key(system)
    }
}

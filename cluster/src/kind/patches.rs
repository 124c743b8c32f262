//! Merge patches and JSON patches, applied in kind's order to empty documents: the result holds only what the user has set.

use anyhow::{Result, ensure};

use super::tree::{Content, Item, Source};

/// The kubeadm patches of a cluster or a node.
pub struct Patches {
    merge: Vec<Item>,
    json: Vec<Item>,
}

impl Patches {
    pub fn take_from(owner: &mut Item) -> Result<Self> {
        Ok(Self { merge: owner.take("kubeadmConfigPatches").list()?, json: owner.take("kubeadmConfigPatchesJSON6902").list()? })
    }

    /// `documents` is a map by kind. A patch counts whatever its API version, since Balsa has no kubeadm of one version.
    pub fn apply(&self, source: &Source<'_>, documents: &mut Item) -> Result<()> {
        for string in &self.merge {
            for mut patch in source.yaml_in(string)? {
                patch.entries()?;
                patch.take("apiVersion");
                patch.take("metadata/name");
                patch.name = patch.take("kind").parse("a kind")?.unwrap_or_else(|| "a patch without a kind".to_owned());
                arguments_as_maps(&mut patch)?;
                documents.merge(documents.beside("", Content::map([patch])), &|list| list == "certSANs");
            }
        }
        for mut patch in self.json.iter().cloned() {
            let prefix = format!("/{}", patch.take("kind").required()?);
            apply_json(source, &patch.take("patch"), &prefix, documents)?;
            patch.take("group");
            patch.take("version");
            patch.finish()?;
        }
        Ok(())
    }
}

/// Turns v1beta4's lists of names and values into v1beta3's maps.
fn arguments_as_maps(item: &mut Item) -> Result<()> {
    match &mut item.content {
        Content::Map(fields) => fields.values_mut().try_for_each(arguments_as_maps)?,
        Content::List(list) if ["extraArgs", "kubeletExtraArgs"].contains(&item.name.as_str()) => {
            let mut arguments: Vec<Item> = Vec::new();
            for mut argument in std::mem::take(list) {
                let name = argument.take("name").required()?.to_owned();
                let value = argument.take("value");
                match arguments.iter_mut().find(|earlier| earlier.name == name) {
                    // Flags that may be repeated take a list too.
                    Some(earlier) => earlier.content = Content::text(&format!("{},{}", earlier.text()?, value.text()?)),
                    None => arguments.push(argument.beside(&name, value.content)),
                }
                argument.finish()?;
            }
            item.content = Content::map(arguments);
        }
        _ => {}
    }
    Ok(())
}

/// Applies the JSON patch (RFC 6902) in a string, with `prefix` before each path.
pub fn apply_json(source: &Source<'_>, string: &Item, prefix: &str, target: &mut Item) -> Result<()> {
    let lists = source.yaml_in(string)?.iter().map(Item::list).collect::<Result<Vec<_>>>()?;
    for mut operation in lists.concat() {
        let verb = operation.take("op");
        ensure!(["add", "replace", "remove"].contains(&verb.text()?), verb.invalid("add, replace or remove"));
        let path = operation.take("path");
        let whole = format!("{prefix}{}", path.text()?);
        let mut keys: Vec<String> = whole.split('/').map(|key| key.replace("~1", "/").replace("~0", "~")).collect();
        ensure!(path.text()?.starts_with('/') && keys.len() < 32, path.invalid("a path such as /apiServer/certSANs/-"));
        let is_position = |key: &String| key == "-" || key.parse::<usize>().is_ok();
        let mut value = operation.take("value");
        operation.finish()?;
        if verb.text()? == "add" && keys.last().is_some_and(is_position) {
            keys.pop();
            value.content = Content::List(vec![value.clone()]);
        } else {
            target.merge(nested(&keys, path.beside("", Content::Null)), &|_| false);
        }
        ensure!(
            !keys.iter().any(is_position),
            path.error("Balsa lacks the lists that kind generates, so a position in one has no meaning: use a merge patch")
        );
        let mut patch = nested(&keys, path.beside("", value.content));
        arguments_as_maps(&mut patch)?;
        target.merge(patch, &|_| true);
    }
    Ok(())
}

/// A document that has only this value. The first key is the document's own name.
fn nested(keys: &[String], mut value: Item) -> Item {
    for key in keys[1..].iter().rev() {
        value.name.clone_from(key);
        value = Item { name: String::new(), line: value.line, content: Content::map([value]) };
    }
    value
}

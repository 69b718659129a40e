//! The inputs that a target mutates: its seeds, and those that did something new.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use crate::mutate::mutate;
use crate::target::hash;

/// The corpus of one target.
pub struct Corpus {
    /// The seeds come first.
    inputs: Vec<Vec<u8>>,
    seed_count: usize,
    /// Where added inputs are saved, each in a file that is named by its hash.
    directory: Option<PathBuf>,
}

impl Corpus {
    /// A corpus with only its seeds.
    pub fn new(seeds: Vec<Vec<u8>>, directory: Option<PathBuf>) -> Self {
        Self {
            seed_count: seeds.len(),
            inputs: seeds,
            directory,
        }
    }

    /// The inputs that the target must accept.
    pub fn seeds(&self) -> &[Vec<u8>] {
        &self.inputs[..self.seed_count]
    }

    /// The number of inputs, including the seeds.
    pub fn size(&self) -> usize {
        self.inputs.len()
    }

    /// The inputs of earlier runs. The shortest come first, so that longer ones with the same coverage are left out.
    pub fn saved(&self) -> anyhow::Result<Vec<Vec<u8>>> {
        let Some(directory) = &self.directory else {
            return Ok(Vec::new());
        };
        let mut inputs = read_files(directory)
            .with_context(|| format!("cannot read the corpus in {}", directory.display()))?;
        inputs.sort_by(|a, b| (a.len(), a).cmp(&(b.len(), b)));
        Ok(inputs)
    }

    /// Adds an input, and saves it at once, because a failure ends the process.
    pub fn add(&mut self, input: Vec<u8>) -> anyhow::Result<()> {
        if let Some(directory) = &self.directory {
            let file = directory.join(format!("{:016x}", hash(&input)));
            fs::write(&file, &input).with_context(|| format!("cannot write {}", file.display()))?;
        }
        self.inputs.push(input);
        Ok(())
    }

    /// A mutation of an input, one time in three of a seed.
    pub fn mutation(&self, random: &mut StdRng, words: &[&str]) -> Vec<u8> {
        let mut choose = || {
            let is_seed = random.random_ratio(1, 3);
            let inputs = if is_seed {
                self.seeds()
            } else {
                &self.inputs[..]
            };
            inputs.choose(random).expect("a target has seeds")
        };
        let (mut input, other) = (choose().clone(), choose());
        mutate(random, &mut input, other, words);
        input
    }
}

/// Creates the directory if it is missing.
fn read_files(directory: &Path) -> std::io::Result<Vec<Vec<u8>>> {
    fs::create_dir_all(directory)?;
    let entries = fs::read_dir(directory)?;
    entries.map(|entry| fs::read(entry?.path())).collect()
}

#!/usr/bin/env bash
# Lets all pages get noex from the registry instead of a clone. Run it once, before the first upload.
# The scripts that follow these pages keep testing the working tree.
#
# usage: scripts/replace_path.sh
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
path='path = "\.\./noex"'
install='cargo install --path noex-cli'

pages=$(git grep --files-with-matches -e "$path" -e "$install" -- '*.md' '*.rs') || {
    echo 'No page has the path any more.'
    exit
}
# The versions of a program share a noex from the registry without a `[patch]`.
xargs perl -0 -i -p -e "
    s|\n\[patch\..*\nnoex = \{ $path \}\n||g;
    s|, with your project's path in both addresses|, with your project's path|;
    s|$path|version = \"$version\"|g;
    s|$install|cargo install noex-cli|g" <<<"$pages"
perl -i -p -e 's/(IS_PUBLISHED: bool =) false/$1 true/' noex-cli/src/project.rs

# tutorial.sh and archives.sh accept both forms.
restore="sed '/^noex/s,version = \"[^\"]*\",path = \"../noex\",'"
RESTORE=$restore perl -i -p -e 's/block toml \|/$& $ENV{RESTORE} |/' scripts/other_systems.sh

echo 'Reword the sentences that still expect a clone:'
git --no-pager grep --line-number --ignore-case --extended-regexp \
    'not published yet|your clone|next to this repository|noex-cli` in the repository' -- '*.md' src || true

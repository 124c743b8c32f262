"""Builds the manual as a site with search, and checks its links: build.py [FOLDER], by default target/site.

It needs mdbook, mdbook-mermaid and lychee; `tests/needs lint` provides them. The sidebar follows docs/README.md.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
INDEX = ROOT / "docs/README.md"
FIRST = [ROOT / "README.md", INDEX]
LINK = re.compile(r"\]\(([^):#\s]+)(?:#[^)]*)?\)")


def linked(page: Path, text: str) -> list[Path]:
    """The files of the repository that this part of a page links to. The check of the site finds those that are missing."""
    targets = [(page.parent / link).resolve() for link in LINK.findall(text)]
    return [target for target in targets if target.is_file() and target.is_relative_to(ROOT)]


def reachable() -> list[Path]:
    """All pages, pictures and sources to which links lead from the first pages."""
    files = list(FIRST)
    for file in files:
        if file.suffix == ".md":
            files += [target for target in dict.fromkeys(linked(file, file.read_text())) if target not in files]
    return files


def entry(page: Path) -> str:
    heading = page.read_text().splitlines()[0].removeprefix("# ")
    return f"[{heading}]({page.relative_to(ROOT)})"


def sections(pages: list[Path]) -> dict[str, list[Path]]:
    """The pages by the index's headings. A page belongs where a link to the whole of it is, or else any link."""
    parts = [part.split("\n", 1) for part in re.split(r"^#+ ", INDEX.read_text(), flags=re.MULTILINE)[1:]]
    found: dict[str, list[Path]] = {title: [] for title, _ in parts}
    placed = set(FIRST)
    for whole_only in (True, False):
        for title, text in parts:
            links = re.sub(r"\]\([^)]*#[^)]*\)", "", text) if whole_only else text
            for page in linked(INDEX, links):
                if page in pages and page not in placed:
                    placed.add(page)
                    found[title].append(page)
    unlisted = sorted(str(page.relative_to(ROOT)) for page in INDEX.parent.rglob("*.md") if page not in placed)
    if unlisted:
        sys.exit(f"docs/README.md does not list {', '.join(unlisted)}")
    found["Beside the code"] = [page for page in pages if page not in placed]
    return found


def summary(pages: list[Path]) -> str:
    """mdBook's table of contents. An entry without a link is a heading that folds."""
    first, *others = sections(pages).items()
    lines = [entry(page) for page in FIRST + first[1]]
    for title, own in others:
        if own:
            lines += [f"- [{title}]()", *(f"  - {entry(page)}" for page in own)]
    return "\n".join(lines) + "\n"


def main() -> None:
    site = Path(sys.argv[1] if len(sys.argv) > 1 else ROOT / "target/site").resolve()
    # mdBook empties the folder.
    if site.exists() and any(site.iterdir()) and not (site / ".nojekyll").exists():
        sys.exit(f"{site} has other files than those of a site; name an empty folder")
    files = reachable()
    with tempfile.TemporaryDirectory() as name:
        book = Path(name)
        for file in files:
            copy = book / "pages" / file.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, copy)
        (book / "pages/SUMMARY.md").write_text(summary([file for file in files if file.suffix == ".md"]))
        for setting in ("book.toml", "site.css", "mermaid-init.js"):
            shutil.copy(HERE / setting, book)
        subprocess.run(["mdbook-mermaid", "install", book], check=True, capture_output=True)
        subprocess.run(["mdbook", "build", book, "--dest-dir", site], check=True)
    # The page for a missing address has absolute links.
    pages = [page for page in site.rglob("*.html") if page.name != "404.html"]
    check = subprocess.run(["lychee", "--offline", "--include-fragments", "--no-progress", *pages], check=False)
    sys.exit(check.returncode)


main()

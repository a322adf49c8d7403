"""The pages of the site: the manual, the generated references, and every file of the repository that they link to.

A page is named by its path in the repository, so one link works both there and on the site. A link to a public proto
or header leads to its reference, and a link to another source file or folder to a listing of it.
"""

import posixpath
import re
import subprocess
from pathlib import Path
from urllib.parse import unquote, urlsplit

import header_reference
import proto_reference
import recovery_reference
from site_markdown import Document

FRONT_PAGE = "docs/README.md"
PICTURES = (".svg", ".png")
LANGUAGES = {"cc": "cpp", "h": "cpp", "conf": "nginx", "cfg": "text", "yml": "yaml", "mjs": "js"}
Navigation = list[dict[str, "str | Navigation"]]


def site_path(name: str) -> str:
    """Returns the path below which MkDocs knows a file of the repository."""
    if name == FRONT_PAGE:
        return "index.md"
    if name.startswith("docs/"):
        return name.removeprefix("docs/")
    # MkDocs would publish a README.md as index.html.
    return f"source/{name}" if name.endswith(PICTURES) else f"source/{name}.md"


class Site:
    def __init__(self, root: Path) -> None:
        self._root = root
        self.references = {name: text for module in (proto_reference, header_reference, recovery_reference)
                           for name, text in module.generate(root).items()}
        self.documents: dict[str, Document] = {}
        self.pictures: set[str] = set()
        self.problems: list[str] = []
        self._manual = sorted(str(path.relative_to(root)) for path in (root / "docs").rglob("*.md"))
        for name in [*self._manual, *self.references]:
            self._add(name)

    def navigation(self) -> Navigation:
        """Returns a section for each row of the front page's tables of subjects."""
        sections: Navigation = [{"Home": site_path(FRONT_PAGE)}]
        listed = {FRONT_PAGE}
        text = (self._root / FRONT_PAGE).read_text()
        rows = "".join(re.findall(r"^\| subject \| pages \|\n\S+\n((?:\|.*\n)+)", text, re.MULTILINE))
        for subject, cell in re.findall(r"^\| (.*?) \| (.*) \|$", rows, re.MULTILINE):
            entries: Navigation = []
            for title, link in re.findall(r"\[(.*?)\]\((.*?)\)", cell):
                name, _ = self._resolve(FRONT_PAGE, link)
                listed.add(name)
                below: Navigation = [{posixpath.basename(one): site_path(one)} for one in sorted(self.references)
                                     if posixpath.dirname(one) == name]
                entries.append({title: [{"Overview": site_path(name)}, *below] if below else site_path(name)})
            sections.append({subject: entries})
        self.problems += [f"{name}: no table of subjects in {FRONT_PAGE} lists it"
                          for name in self._manual if name not in listed]
        return sections

    def html(self, page: str) -> str:
        def rewrite(link: str) -> str:
            if urlsplit(link).scheme:
                return link
            name, anchor = self._resolve(page, link)
            target = re.sub(r"\.md$", ".html", site_path(name))
            return posixpath.relpath(target, posixpath.dirname(site_path(page)) or ".") + "#" * bool(anchor) + anchor

        return self.documents[page].html(rewrite)

    def _resolve(self, page: str, link: str) -> tuple[str, str]:
        """Returns the file and the anchor to which a page's link leads."""
        parts = urlsplit(link)
        name = posixpath.normpath(posixpath.join(posixpath.dirname(page), unquote(parts.path))).lstrip("/")
        if (self._root / name / "README.md").exists():
            name += "/README.md"
        return name if parts.path else page, unquote(parts.fragment)

    def _add(self, page: str) -> None:
        if page in self.documents:
            return
        self.documents[page] = document = Document(self._markdown(page))
        for link in document.links():
            if urlsplit(link).scheme:
                continue
            name, anchor = self._resolve(page, link)
            if name.startswith("..") or not (self._root / name).exists():
                self.problems.append(f"{page}: {link} does not exist")
            elif name.endswith(PICTURES):
                self.pictures.add(name)
            else:
                self._add(name)
                if anchor and anchor not in (heading.anchor for heading in self.documents[name].headings):
                    self.problems.append(f"{page}: {name} has no heading #{anchor}")

    def _markdown(self, name: str) -> str:
        path = self._root / name
        if name in self.references:
            return self.references[name]
        if path.is_dir():
            # A build of an example leaves programs and generated code in its folder.
            entries = sorted(entry.name for entry in path.glob("[!.]*"))
            ignored = subprocess.run(["git", "check-ignore", *entries], cwd=path, capture_output=True, text=True,
                                     check=False).stdout.splitlines()
            return f"# {name}\n\n" + "".join(f"- [`{one}`](/{name}/{one})\n" for one in entries if one not in ignored)
        if name.endswith(".md"):
            return path.read_text()
        language = LANGUAGES.get(path.suffix[1:], path.suffix[1:])
        return f"# `{name}`\n\n~~~~~~{language}\n{path.read_text(errors='replace')}\n~~~~~~\n"

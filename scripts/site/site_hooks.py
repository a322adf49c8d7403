"""The hooks through which MkDocs gets the pages of site_pages.py, in the order in which it calls them."""

import html
import json
import logging
from pathlib import Path
from typing import Any

from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File, Files
from mkdocs.structure.toc import get_toc
from site_pages import Site, site_path

ROOT = Path(__file__).resolve().parents[2]
SITE = Site(ROOT)
NAMES = {site_path(name): name for name in [*SITE.documents, *SITE.pictures]}


def on_config(config: Any) -> None:
    config["theme"].static_templates.clear()  # The page 404.html and the sitemap need a web server.
    # MkDocs would list the source files, which are not meant to be in the navigation.
    logging.getLogger("mkdocs.structure.nav").setLevel(logging.WARNING)
    config["nav"] = SITE.navigation()
    if SITE.problems:
        raise PluginError("\n".join(SITE.problems))


def on_files(files: Files, config: Any) -> None:
    for path, name in NAMES.items():
        if earlier := files.get_file_from_path(name.removeprefix("docs/")):
            files.remove(earlier)
        file = File(path, config["docs_dir"], config["site_dir"], use_directory_urls=False)
        file.abs_src_path = str(ROOT / name)
        files.append(file)


def on_page_read_source(page: Any, **_: Any) -> str:
    """MkDocs renders only the title."""
    return "# " + SITE.documents[NAMES[page.file.src_uri]].headings[0].text


def on_page_content(_html: str, page: Any, **_: Any) -> str:
    name = NAMES[page.file.src_uri]
    parents: list[dict[str, Any]] = [{"level": 0, "children": []}]
    for heading in SITE.documents[name].headings:
        while parents[-1]["level"] >= heading.level:
            parents.pop()
        entry = {"level": heading.level, "id": heading.anchor, "name": html.escape(heading.text, False), "children": []}
        parents[-1]["children"].append(entry)
        parents.append(entry)
    page.toc = get_toc(parents[0]["children"])
    return SITE.html(name)


def on_post_build(config: Any) -> None:
    """Turns the sections that MkDocs has collected into a script, because a page from file:// cannot fetch JSON."""
    collected = Path(config["site_dir"], "search/search_index.json")
    index = json.loads(collected.read_text())
    titles = {site_path(name).removesuffix(".md") + ".html": document.headings[0].text
              for name, document in SITE.documents.items() if name.endswith(".md") or name in SITE.references}
    index["docs"] = [entry | {"title": html.unescape(entry["title"]), "page": titles[path]} for entry in index["docs"]
                     for path, _, anchor in [entry["location"].partition("#")] if anchor and path in titles]
    collected.with_name("index.js").write_text(f"setSearchIndex({json.dumps(index)});\n")
    collected.unlink()

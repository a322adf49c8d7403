"""Renders Markdown by the rules of CommonMark, as repository viewers do. MkDocs's own dialect nests lists otherwise."""

import html
import re
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import pygments
from markdown_it import MarkdownIt
from markdown_it.token import Token
from pygments.formatters import HtmlFormatter
from pygments.lexers import TextLexer, get_lexer_by_name

# A table with a longer row does not fit a phone; see theme/assets/manual.css.
PROSE_ROW_CHARACTERS = 70

@dataclass(frozen=True)
class Heading:
    level: int
    text: str
    anchor: str

def _code_block(_renderer: Any, tokens: list[Token], index: int, *_: Any) -> str:
    language, *rest = tokens[index].info.split() or ["text"]
    try:
        lexer = get_lexer_by_name(language)
    except ValueError:  # Pygments does not know the language.
        lexer = TextLexer()
    style = "highlight signature" if "signature" in rest else "highlight"
    return pygments.highlight(tokens[index].content, lexer, HtmlFormatter(cssclass=style, wrapcode=True))

PARSER = MarkdownIt("commonmark").enable("table")
PARSER.add_render_rule("fence", _code_block)
PARSER.add_render_rule("code_block", _code_block)

def _text(inline: Token) -> str:
    return "".join(child.content for child in inline.children or [])

class Document:
    """One parsed page."""

    def __init__(self, markdown: str) -> None:
        self._tokens = PARSER.parse(markdown)
        self.headings = list(self._name_headings())

    def links(self) -> list[str]:
        return [str(token.attrs[key]) for token, key in self._links()]

    def html(self, rewrite_link: Callable[[str], str]) -> str:
        """Returns the page's body. Call it only once."""
        for token, key in self._links():
            token.attrs[key] = rewrite_link(str(token.attrs[key]))
        body = PARSER.renderer.render(self._tokens, PARSER.options, {})
        body = re.sub(r'(<h\d id="([^"]+)">.*?)(</h\d>)', r'\1<a class="headerlink" href="#\2"></a>\3', body)
        return re.sub(r"<table>.*?</table>", lambda table: _label_cells(table[0]), body, flags=re.DOTALL)

    def _links(self) -> Iterator[tuple[Token, str]]:
        children = (child for token in self._tokens for child in token.children or [])
        return ((child, key) for child in children for key in ("href", "src") if key in child.attrs)

    def _name_headings(self) -> Iterator[Heading]:
        """Gives each heading the anchor that GitHub gives it."""
        seen: Counter[str] = Counter()
        for token, inline in zip(self._tokens, self._tokens[1:], strict=False):
            if token.type == "heading_open":
                name = re.sub(r"[^\w\- ]", "", _text(inline).lower()).replace(" ", "-")
                token.attrs["id"] = anchor = f"{name}-{seen[name]}" if seen[name] else name
                seen[name] += 1
                yield Heading(int(token.tag[1]), _text(inline), anchor)

def _label_cells(table: str) -> str:
    def plain(markup: str) -> str:
        return html.unescape(re.sub(r"<[^>]*>", "", markup))

    def label_row(row: re.Match[str]) -> str:
        labels = iter(["", *(f' data-label="{html.escape(name)}"' for name in names[1:])])
        return re.sub("<td", lambda _: "<td" + next(labels), row[0])

    rows = re.compile(r"<tr>.*?</tr>", re.DOTALL)
    if all(len(plain(row)) <= PROSE_ROW_CHARACTERS for row in rows.findall(table)[1:]):
        return table
    names = [plain(name) for name in re.findall(r"<th\b[^>]*>(.*?)</th>", table)]
    return f'<div class="prose">{rows.sub(label_row, table) if len(names) > 2 else table}</div>'

def from_comment(comment: str) -> str:
    """Returns a source comment as Markdown, in which the pages that it cites are links."""
    pieces = re.split(r"(`[^`]*`)", comment.strip("\n"))
    pieces[::2] = [re.sub(r"([<*\\])", r"\\\1", piece) for piece in pieces[::2]]
    text = re.sub(r"(?<![\w/])docs/[\w/-]+\.md(#[\w-]+)?", r"[\g<0>](/\g<0>)", "".join(pieces))
    text = re.sub(r"(?<=\S)\n(?=  \d)", "  \n", text)  # Numbered lines stay apart.
    # An indented paragraph is an example, which needs no escapes.
    return re.sub(r"(?<=\n\n)(?:  .*(?:\n|$))+", lambda code: f"```\n{_unescape(code[0]).rstrip()}\n```\n", text)

def _unescape(text: str) -> str:
    return re.sub(r"\\([<*\\])", r"\1", text)

def table(header: list[str], rows: list[list[str]]) -> str:
    lines = [header, ["---"] * len(header), *rows]
    return "\n".join("| " + " | ".join(" ".join(cell.split()).replace("|", r"\|") for cell in line) + " |"
                     for line in lines) if rows else ""

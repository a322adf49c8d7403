"""The reference of the C++ client: a Markdown page for each public header, from Doxygen's XML."""

import re
import subprocess
import tempfile
import textwrap
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from site_markdown import from_comment, table

FOLDER = "client/include/varve"
DOXYFILE = """
QUIET = YES
GENERATE_HTML = NO
GENERATE_LATEX = NO
GENERATE_XML = YES
XML_PROGRAMLISTING = NO
EXTRACT_ALL = YES
MARKDOWN_SUPPORT = NO
HAVE_DOT = NO
MACRO_EXPANSION = YES
PREDEFINED = VARVE_API=
"""
FILE_COMMENT = re.compile(r"(?://.*\n)*")
# Either whole lines of comments, or a comment behind code with the lines that continue it further right.
COMMENT = re.compile(r"^(?P<lines>(?: *//.*\n)+)|(?<=\S)  (?P<behind> *//.*\n(?: {12,}//.*\n)*)", re.MULTILINE)


def _uncomment(lines: str) -> str:
    return re.sub(r"^ *// ?", "", lines, flags=re.MULTILINE)


def _for_doxygen(header: str) -> str:
    """Marks the header's plain comments as documentation, which Doxygen must pass on as it is."""
    def mark(comment: re.Match[str]) -> str:
        text = _uncomment(comment[0])
        if re.match(r"namespace|NOLINT|IWYU|VARVE_\w+_H_|---", text):
            return "\n"
        return f"{'/**' if comment['lines'] else ' /**<'} \\verbatim\n{text}\\endverbatim */\n"

    return COMMENT.sub(mark, FILE_COMMENT.sub("", header, count=1))


def _text(element: Element, path: str) -> str:
    found = element.find(path)
    return "" if found is None else "".join(found.itertext()).strip().replace("< ", "<").replace(" >", ">")


def _comment(element: Element) -> str:
    blocks = element.findall("detaileddescription//verbatim")
    return from_comment("\n".join(textwrap.dedent(block.text or "").strip() for block in blocks))


def _place(element: Element) -> tuple[str, int]:
    location = element.find("location")
    return ("", 0) if location is None else (Path(location.attrib["file"]).name, int(location.get("line", 0)))


def _signature(member: Element) -> str:
    name, result = _text(member, "name"), _text(member, "type")
    if member.get("kind") == "typedef":
        return f"using {name} = {result}{_text(member, 'argsstring')};"
    if member.get("kind") == "define":
        return f"#define {name} {_text(member, 'initializer')}"
    words = [word for word in ("static", "explicit", "virtual") if member.get(word) == "yes"]
    declaration = [*words, result, name + _text(member, "argsstring"), _text(member, "initializer")]
    return " ".join(" ".join(declaration).split()) + ";"


def _enum(member: Element, heading: str) -> Iterator[str]:
    yield f"{heading} enum {_text(member, 'name')}"
    yield _comment(member)
    yield table(["value", "description"], [[f"`{_text(value, 'name')}`", _comment(value)]
                                           for value in member.findall("enumvalue")])


def _members(members: list[Element]) -> Iterator[str]:
    """Yields each comment with the declarations that follow it."""
    groups: list[list[Element]] = []
    for member in members:
        if not groups or _comment(member) or _place(member)[1] > _place(groups[-1][-1])[1] + 1:
            groups.append([])
        groups[-1].append(member)
    for group in groups:
        yield "```cpp signature\n" + "\n".join(map(_signature, group)) + "\n```"
        yield _comment(group[0])


def _class(compound: Element) -> Iterator[str]:
    yield f"## {compound.get('kind')} {_text(compound, 'compoundname').removeprefix('varve::').removeprefix('v0::')}"
    if parameters := _text(compound, "templateparamlist"):
        yield f"`template <{' '.join(parameters.split())}>`"
    if base := _text(compound, "basecompoundref"):
        yield f"It extends `{base.rpartition('::')[2]}`."
    yield _comment(compound)
    members = sorted((member for member in compound.iter("memberdef")
                      if member.get("prot") == "public" and member.get("kind") != "friend"), key=_place)
    yield table(["field", "type and default", "description"],
                [[f"`{_text(field, 'name')}`", _type_and_default(field), _comment(field)]
                 for field in members if field.get("kind") == "variable"])
    yield from _members([member for member in members if member.get("kind") in ("function", "typedef")])
    for member in members:
        if member.get("kind") == "enum":
            yield from _enum(member, "###")


def _type_and_default(field: Element) -> str:
    value = _text(field, "initializer").removeprefix("=").strip()
    return f"`{_text(field, 'type')}{_text(field, 'argsstring')}`" + (f" = `{value}`" if value.strip("{}") else "")


def _page(header: Path, declarations: list[Element]) -> Iterator[str]:
    yield f"# {header.name}"
    yield from_comment(_uncomment(FILE_COMMENT.findall(header.read_text())[0]))
    yield f"This page is generated from `<varve/{header.name}>`. Its names are in the namespace `varve`. " \
        "[The C++ client](/docs/reference/client.md) has the rules that span classes."
    for element in sorted(declarations, key=_place):
        if element.tag == "compounddef":
            yield from _class(element)
        elif element.get("kind") == "enum":
            yield from _enum(element, "##")
        elif element.get("kind") != "define" or _comment(element):
            yield f"## {_text(element, 'name')}"
            yield from _members([element])


def generate(root: Path) -> dict[str, str]:
    """Returns the pages by the path of their header."""
    headers = sorted((root / FOLDER).glob("*.h"))
    with tempfile.TemporaryDirectory() as directory:
        for header in headers:
            Path(directory, header.name).write_text(_for_doxygen(header.read_text()))
        subprocess.run(["doxygen", "-"], input=DOXYFILE, text=True, cwd=directory, check=True)
        compounds = [compound for path in sorted(Path(directory, "xml").glob("*.xml"))
                     for compound in ElementTree.parse(path).iter("compounddef")]
    declarations = [compound for compound in compounds
                    if compound.get("kind") in ("class", "struct") and compound.get("prot") == "public"]
    # Doxygen lists a member of an inline namespace in the enclosing one too.
    declarations += {_place(member): member for compound in compounds if compound.get("kind") in ("namespace", "file")
                     for member in compound.iter("memberdef")}.values()
    return {f"{FOLDER}/{header.name}":
            "\n\n".join(_page(header, [one for one in declarations if _place(one)[0] == header.name]))
            for header in headers}

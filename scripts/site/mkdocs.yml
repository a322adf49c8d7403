# The settings of scripts/docs. The navigation comes from the tables of docs/README.md; see site_hooks.py.
site_name: varve
docs_dir: ../../docs
site_dir: ../../build/docs
use_directory_urls: false # Links must work without a web server.
hooks: [site_hooks.py]
extra_css: [assets/manual.css]
theme:
  name: material
  custom_dir: theme
  font: false # The theme would fetch its fonts from the network.
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: indigo
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: indigo
      toggle: {icon: material/weather-sunny, name: Switch to light mode}

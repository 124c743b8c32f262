// In place of mdbook-mermaid's own script, which fails on the theme menu of mdBook 0.5.
const isDark = document.documentElement.matches(".ayu, .coal, .navy");
mermaid.initialize({ startOnLoad: true, theme: isDark ? "dark" : "default" });

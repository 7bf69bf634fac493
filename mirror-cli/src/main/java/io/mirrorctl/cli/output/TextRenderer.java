package io.mirrorctl.cli.output;

import io.mirrorctl.node.answer.TerminalTextEscaper;
import java.util.ArrayList;
import java.util.List;

/**
 * A renderer that prints reports as human-readable text, with labels right-aligned before a colon
 * as in mdadm.
 */
final class TextRenderer {
  private static final String INDENT = "  ";
  private static final String GAP = "   ";

  private final StringBuilder out = new StringBuilder();

  private final boolean colours;

  private TextRenderer(boolean colours) {
    this.colours = colours;
  }

  static String render(List<CommandOutputReport> reports, boolean colours) {
    var renderer = new TextRenderer(colours);
    renderer.printAll(reports, "");
    return renderer.out.toString();
  }

  /**
   * Prints reports one below the other. Adjacent reports are separated by a blank line, unless each
   * of the two is a single line.
   */
  private void printAll(List<CommandOutputReport> reports, String indent) {
    long linesBefore = 0;
    for (CommandOutputReport report : reports) {
      var renderer = new TextRenderer(colours);
      renderer.print(report, indent);
      long lines = renderer.out.chars().filter(c -> c == '\n').count();
      if (linesBefore > 0 && lines > 0 && linesBefore + lines > 2) {
        out.append('\n');
      }
      out.append(renderer.out);
      linesBefore = lines > 0 ? lines : linesBefore;
    }
  }

  private void print(CommandOutputReport report, String indent) {
    int width = 0;
    for (CommandOutputReport.Part part : report.parts()) {
      if (part instanceof CommandOutputReport.Field field) {
        width = Math.max(width, field.label().length());
      }
    }
    for (CommandOutputReport.Part part : report.parts()) {
      switch (part) {
        case CommandOutputReport.Field field -> {
          if (!field.label().isEmpty()) {
            String pad = " ".repeat(width - field.label().length());
            line(indent, pad + field.label() + " : " + field.text());
          }
        }
        case CommandOutputReport.Line text -> line(indent, text.text(), text.tone());
        case CommandOutputReport.Group group -> {
          if (!group.title().isEmpty()) {
            line(indent, group.title());
            print(group.report(), indent + INDENT);
          }
        }
        case CommandOutputReport.Items items -> {
          if (items.table()) {
            table(items.reports(), indent);
          } else {
            printAll(items.reports(), indent);
          }
        }
      }
    }
  }

  private void table(List<CommandOutputReport> rows, String indent) {
    List<List<String>> lines = new ArrayList<>();
    for (CommandOutputReport row : rows) {
      if (visibleFields(row).isEmpty()) {
        continue;
      }
      if (lines.isEmpty()) {
        lines.add(visibleFields(row).stream().map(CommandOutputReport.Field::label).toList());
      }
      lines.add(
          visibleFields(row).stream()
              .map(CommandOutputReport.Field::text)
              .map(TerminalTextEscaper::escape)
              .toList());
    }
    for (List<String> cells : lines) {
      var text = new StringBuilder();
      for (int column = 0; column < cells.size(); column++) {
        String cell = cells.get(column);
        text.append(cell);
        if (column < cells.size() - 1) {
          text.append(" ".repeat(width(lines, column) - cell.length())).append(GAP);
        }
      }
      line(indent, text.toString());
    }
  }

  private static List<CommandOutputReport.Field> visibleFields(CommandOutputReport row) {
    return row.parts().stream()
        .filter(CommandOutputReport.Field.class::isInstance)
        .map(CommandOutputReport.Field.class::cast)
        .filter(field -> !field.label().isEmpty())
        .toList();
  }

  private static int width(List<List<String>> lines, int column) {
    return lines.stream()
        .filter(cells -> column < cells.size())
        .mapToInt(cells -> cells.get(column).length())
        .max()
        .orElse(0);
  }

  private void line(String indent, String text) {
    line(indent, text, OutputSeverity.PLAIN);
  }

  private void line(String indent, String text, OutputSeverity severity) {
    String plain = TerminalTextEscaper.escape(text).stripTrailing();
    out.append(plain.isEmpty() ? "" : indent)
        .append(colours ? severity.colorize(plain) : plain)
        .append('\n');
  }
}

package io.mirrorctl.cli.output;

import com.google.common.base.CaseFormat;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import java.util.List;
import java.util.Locale;
import java.util.regex.Pattern;

/**
 * A renderer that prints reports as shell variables. Nested keys are joined by underscores, and
 * list elements are numbered: {@code MD_MEMBERS_0_PATH=/dev/sda}. An unknown value becomes an empty
 * variable.
 */
final class KeyValueOutputRenderer {
  private static final Pattern NEEDS_NO_QUOTES = Pattern.compile("[A-Za-z0-9_./:@%+,=-]*");

  private final StringBuilder out = new StringBuilder();

  private KeyValueOutputRenderer() {}

  static String render(List<CommandOutputReport> reports) {
    var renderer = new KeyValueOutputRenderer();
    if (reports.size() == 1) {
      renderer.print("MD", reports.getFirst());
    } else {
      renderer.printAll("MD", reports);
    }
    return renderer.out.toString();
  }

  private void printAll(String prefix, List<CommandOutputReport> reports) {
    for (int i = 0; i < reports.size(); i++) {
      print(prefix + "_" + i, reports.get(i));
    }
  }

  private void print(String prefix, CommandOutputReport report) {
    for (CommandOutputReport.Part part : report.parts()) {
      if (part.key().isEmpty()) {
        continue;
      }
      String name = prefix + "_" + variable(part.key());
      switch (part) {
        case CommandOutputReport.Field field -> value(name, field.value());
        case CommandOutputReport.Group group -> print(name, group.report());
        case CommandOutputReport.Items items -> printAll(name, items.reports());
        case CommandOutputReport.Line _ -> {}
      }
    }
  }

  private static String variable(String key) {
    String snake =
        key.contains("_") ? key : CaseFormat.LOWER_CAMEL.to(CaseFormat.LOWER_UNDERSCORE, key);
    return snake.toUpperCase(Locale.ROOT);
  }

  private void value(String name, Object value) {
    if (value instanceof List<?> list) {
      for (int i = 0; i < list.size(); i++) {
        value(name + "_" + i, list.get(i));
      }
    } else {
      out.append(name).append('=').append(quoted(value)).append('\n');
    }
  }

  private static String quoted(Object value) {
    String text = value == null ? "" : TerminalTextEscaper.escape(value.toString());
    return NEEDS_NO_QUOTES.matcher(text).matches() ? text : "'" + text.replace("'", "'\\''") + "'";
  }
}

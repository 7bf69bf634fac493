package io.mirrorctl.cli.setup;

import static io.mirrorctl.cli.setup.SettingsSyntax.cut;
import static io.mirrorctl.cli.setup.SettingsSyntax.insertLine;
import static io.mirrorctl.cli.setup.SettingsSyntax.splice;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;

/** The syntax of files with lines of the form KEY=VALUE, such as {@code zoo.cfg} and unit files. */
final class KeyValueSyntax implements SettingsSyntax {
  private static final Set<String> LISTS = Set.of("hosts", "After");

  /** A key that begins with a letter ends at a colon, unless it is an IPv6 address. */
  private static final Pattern LINE =
      Pattern.compile(
          """
          ^ \\h*+ ( \\p{XDigit}*+ : [\\p{XDigit}:]++ (?= \\h*+ = ) | [^\\s\\#!;=:] [^\\s=:]*+ )
          \\h*+ [=:]?+ \\h*+ ( (?: \\\\ \\R | . )*+ )
          """,
          Pattern.COMMENTS | Pattern.MULTILINE);

  private static final Pattern ELEMENT = Pattern.compile("(?:[^\\s,\\\\]|\\\\\\S)++");

  @Override
  public Map<String, List<Value>> parse(String text) {
    Map<String, List<Value>> settings = new LinkedHashMap<>();
    for (MatchResult line : LINE.matcher(text).results().toList()) {
      List<Value> values = settings.computeIfAbsent(line.group(1), _ -> new ArrayList<>());
      if (isList(line.group(1))) {
        ELEMENT
            .matcher(text)
            .region(line.start(2), line.end(2))
            .results()
            .forEach(
                one -> values.add(new Value(one.group(), one.group(), one.start(), one.end())));
      } else {
        String source = line.group(2).stripTrailing();
        values.add(
            new Value(
                source.replaceAll("\\\\\\R\\h*", ""),
                source,
                line.start(2),
                line.start(2) + source.length()));
      }
    }
    return settings;
  }

  @Override
  public boolean isList(String key) {
    return LISTS.contains(key);
  }

  @Override
  public String add(String text, String key, String source) {
    List<Value> values = parse(text).getOrDefault(key, List.of());
    return values.isEmpty()
        ? insertLine(text, text.length(), key + "=" + source)
        : splice(text, values.getLast().end(), values.getLast().end(), " " + source);
  }

  @Override
  public String remove(String text, String key, Value value) {
    MatchResult line =
        LINE.matcher(text)
            .results()
            .filter(one -> one.end() >= value.end())
            .findFirst()
            .orElseThrow();
    if (line.group(2).strip().equals(value.source())) {
      return cut(text, line.start(1), line.end());
    }
    int start = value.start() - (text.charAt(value.start() - 1) == ' ' ? 1 : 0);
    return splice(text, start, value.end(), "");
  }
}

package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;
import static io.mirrorctl.cli.setup.SettingsSyntax.cut;
import static io.mirrorctl.cli.setup.SettingsSyntax.insertLine;
import static io.mirrorctl.cli.setup.SettingsSyntax.splice;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The syntax of a disk server's environment file, as {@code systemd.exec(5)} describes it. The
 * settings are the variables, and the options within the variable {@code OPTIONS}. The source of an
 * option includes its name.
 */
final class EnvironmentSyntax implements SettingsSyntax {
  private static final String OPTIONS = "OPTIONS";
  private static final Set<String> LISTS = Set.of("--allow", "--nbd");

  /** Matches white space, a comment or an assignment. Quotes count only at the start of a value. */
  private static final Pattern ELEMENT =
      Pattern.compile(
          """
          \\s++ | [\\#;][^\\n\\r]*+ | (?<name>[A-Za-z_]\\w*+) \\h*+ = \\h*+
            (?<value> (?: \\h*+ (?: '[^']*+' | "(?:[^"\\\\]++|\\\\.)*+" ) )*+
              \\h*+ (?!['"]) (?:[^\\\\\\n\\r]++|\\\\.?)*+ )
          """,
          Pattern.COMMENTS | Pattern.DOTALL);

  /** Matches one of the arguments into which systemd splits a variable. */
  private static final Pattern WORD =
      Pattern.compile("(?s)(?:'[^']*+'|\"(?:[^\"\\\\]|\\\\.)*+\"|\\\\.|\\S)++");

  /** A variable's value without its quotes, and the range of each character in the file. */
  private record Unquoted(StringBuilder text, List<Integer> starts, List<Integer> ends) {
    void append(char character, int start, int end) {
      text.append(character);
      starts.add(start);
      ends.add(end);
    }
  }

  @Override
  public Map<String, List<Value>> parse(String text) {
    Map<String, List<Value>> settings = new LinkedHashMap<>();
    for (MatchResult assignment : assignments(text)) {
      String name = assignment.group("name");
      int start = assignment.start("value");
      int end = assignment.end("value");
      Unquoted value = unquote(text, start, end);
      if (name.equals(OPTIONS)) {
        settings.keySet().removeIf(EnvironmentSyntax::isOption); // The last assignment applies.
        addOptions(value, settings);
      } else {
        settings
            .computeIfAbsent(name, _ -> new ArrayList<>())
            .add(new Value(value.text.toString().strip(), assignment.group("value"), start, end));
      }
    }
    return settings;
  }

  private static List<MatchResult> assignments(String text) {
    List<MatchResult> assignments = new ArrayList<>();
    Matcher element = ELEMENT.matcher(text);
    for (int start = 0; start < text.length(); start = element.end()) {
      checkArgument(
          element.region(start, text.length()).lookingAt(),
          "systemd ignores line %s, which is not of the form NAME=VALUE",
          1 + text.chars().limit(start).filter(c -> c == '\n').count());
      if (element.group("name") != null) {
        assignments.add(element.toMatchResult());
      }
    }
    return assignments;
  }

  private static Unquoted unquote(String text, int start, int end) {
    var value = new Unquoted(new StringBuilder(), new ArrayList<>(), new ArrayList<>());
    char quote = 0;
    boolean plain = false;
    for (int i = start; i < end; i++) {
      char c = text.charAt(i);
      if (quote == 0 && !plain && (c == '"' || c == '\'')) {
        quote = c;
      } else if (quote != 0 && c == quote) {
        quote = 0;
      } else if (quote != 0 || plain || !Character.isWhitespace(c)) {
        plain = quote == 0;
        char next = i + 1 < end ? text.charAt(i + 1) : '\n';
        if (c != '\\' || quote == '\'' || (quote == '"' && "\"\\`$\n".indexOf(next) < 0)) {
          value.append(c, i, i + 1);
        } else if (++i < end && next != '\n' && next != '\r') {
          value.append(next, i - 1, i + 1);
        }
      }
    }
    return value;
  }

  private static void addOptions(Unquoted options, Map<String, List<Value>> settings) {
    List<MatchResult> words = WORD.matcher(options.text).results().toList();
    for (int i = 0; i < words.size(); i++) {
      int start = options.starts.get(words.get(i).start());
      String option = argument(words.get(i));
      if (!option.contains("=") && i + 1 < words.size() && !isOption(argument(words.get(i + 1)))) {
        option += "=" + argument(words.get(++i));
      }
      String[] parts = option.split("=", 2);
      int end = options.ends.get(words.get(i).end() - 1);
      settings
          .computeIfAbsent(parts[0], _ -> new ArrayList<>())
          .add(new Value(parts.length == 2 ? parts[1] : "true", option, start, end));
    }
  }

  private static String argument(MatchResult word) {
    return word.group().replaceAll("[\"']", "");
  }

  private static boolean isOption(String key) {
    return key.startsWith("-");
  }

  @Override
  public boolean isList(String key) {
    return LISTS.contains(key);
  }

  /** The options that setup generates contain no character that would need quotes. */
  @Override
  public String add(String text, String key, String source) {
    if (!isOption(key)) {
      return insertLine(text, text.length(), key + "=" + source);
    }
    Map<String, List<Value>> settings = parse(text);
    int end =
        settings.entrySet().stream()
            .filter(one ->
                settings.containsKey(key) ? one.getKey().equals(key) : isOption(one.getKey()))
            .map(one -> one.getValue().getLast().end())
            .max(Comparator.naturalOrder())
            .orElseThrow(() -> new IllegalArgumentException("it sets no " + OPTIONS));
    return splice(text, end, end, " " + source);
  }

  @Override
  public String remove(String text, String key, Value value) {
    if (!isOption(key)) {
      return cut(text, text.lastIndexOf(key, value.start()), value.end());
    }
    int start = value.start() - (text.charAt(value.start() - 1) == ' ' ? 1 : 0);
    return splice(text, start, value.end(), "");
  }
}

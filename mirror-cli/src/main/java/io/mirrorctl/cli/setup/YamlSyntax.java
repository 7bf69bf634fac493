package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;
import static io.mirrorctl.cli.setup.SettingsSyntax.cut;
import static io.mirrorctl.cli.setup.SettingsSyntax.insertLine;
import static io.mirrorctl.cli.setup.SettingsSyntax.lineStart;
import static io.mirrorctl.cli.setup.SettingsSyntax.nextLine;
import static io.mirrorctl.cli.setup.SettingsSyntax.splice;
import static java.util.Objects.requireNonNull;

import com.google.common.collect.Maps;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonToken;
import tools.jackson.core.ObjectReadContext;
import tools.jackson.core.TokenStreamLocation;
import tools.jackson.dataformat.yaml.YAMLFactory;
import tools.jackson.dataformat.yaml.YAMLParser;

/** The syntax of {@code node.yaml}, in block or flow style. The settings are the top-level keys. */
final class YamlSyntax implements SettingsSyntax {
  private static final YAMLFactory YAML = YAMLFactory.builder().build();
  private static final Set<String> LISTS = Set.of("allow", "nbd", "disks", "pools");

  private enum Shape {
    SINGLE,
    FLOW_LIST,
    BLOCK_LIST
  }

  /** A key, whose text begins at {@code start}, and everything that follows its colon. */
  private record Entry(int start, Value whole, Shape shape, List<Value> values) {}

  @Override
  public Map<String, List<Value>> parse(String text) {
    return Maps.transformValues(new Document(text).entries, Entry::values);
  }

  @Override
  public boolean isList(String key) {
    return LISTS.contains(key);
  }

  @Override
  public String add(String text, String key, String source) {
    var document = new Document(text);
    Entry entry = document.entries.get(key);
    String alone = isList(key) ? "[" + source + "]" : source;
    if (entry == null) {
      return document.withEntry(key + ": " + alone);
    }
    Value whole = entry.whole();
    if (entry.values().isEmpty()) {
      return entry.shape() == Shape.FLOW_LIST
          ? splice(text, whole.start() + 1, whole.start() + 1, source)
          : splice(text, whole.start(), whole.end(), (whole.source().isEmpty() ? " " : "") + alone);
    }
    Value last = entry.values().getLast();
    return switch (entry.shape()) {
      case SINGLE -> replace(text, whole, "[\"%s\", %s]".formatted(whole.meaning(), source));
      case FLOW_LIST -> splice(text, last.end(), last.end(), "," + source);
      case BLOCK_LIST ->
          insertLine(
              text,
              nextLine(text, last.end()),
              document.indent(document.previous('-', last.start())) + "- " + source);
    };
  }

  @Override
  public String remove(String text, String key, Value value) {
    var document = new Document(text);
    Entry entry = requireNonNull(document.entries.get(key));
    if (entry.values().size() == 1) {
      return document.without(entry.start(), entry.whole().end(), document.flow);
    }
    return entry.shape() == Shape.FLOW_LIST
        ? document.without(value.start(), value.end(), true)
        : document.without(document.previous('-', value.start()), value.end(), false);
  }

  @Override
  public String replace(String text, Value value, String source) {
    String replacement = splice(text, value.start(), value.end(), source);
    List<String> comments = new Document(text).comments(value.start(), value.end());
    for (String comment : comments.reversed()) {
      replacement = insertLine(replacement, lineStart(text, value.start()), comment);
    }
    return replacement;
  }

  /** A parsed text. */
  private static final class Document {
    private final String text;
    private final Map<String, Entry> entries = new LinkedHashMap<>();

    /** The text with x for each character of a scalar, and # for each one of a comment. */
    private final StringBuilder outline;

    private boolean flow;
    private int end;

    Document(String text) {
      this.text = text;
      outline = new StringBuilder(text);
      end = text.length();
      try (var parser = (YAMLParser) YAML.createParser(ObjectReadContext.empty(), text)) {
        if (parser.nextToken() != null) {
          readEntries(parser);
        }
      } catch (JacksonException e) {
        throw new IllegalArgumentException(
            "it is not valid YAML, as mirrorctl config --check explains", e);
      }
      for (int i = outline.indexOf("#"); i >= 0; i = outline.indexOf("#", i)) {
        while (i < text.length() && "\r\n".indexOf(text.charAt(i)) < 0) {
          outline.setCharAt(i++, '#');
        }
      }
    }

    private void readEntries(YAMLParser parser) {
      checkArgument(
          parser.currentToken() == JsonToken.START_OBJECT,
          "it has no lines of the form KEY: VALUE");
      flow = text.charAt(offset(parser.currentTokenLocation())) == '{';
      while (parser.nextToken() != JsonToken.END_OBJECT) {
        Value key = scalar(parser);
        JsonToken first = parser.nextToken();
        List<Value> values = new ArrayList<>();
        Value whole = value(parser, values);
        Shape shape = Shape.SINGLE;
        if (first == JsonToken.START_ARRAY) {
          shape = text.charAt(whole.start()) == '[' ? Shape.FLOW_LIST : Shape.BLOCK_LIST;
        } else if (first != JsonToken.VALUE_NULL) {
          values.add(whole);
        }
        checkArgument(
            entries.put(key.meaning(), new Entry(key.start(), whole, shape, values)) == null,
            "the key %s appears more than once",
            key.meaning());
      }
      end = offset(parser.currentTokenLocation());
      checkArgument(parser.nextToken() == null, "it contains a second YAML document");
    }

    /** Reads the current value. If it is a list, its elements are added to {@code elements}. */
    private Value value(YAMLParser parser, List<Value> elements) {
      checkArgument(!parser.isCurrentAlias(), "YAML anchors and aliases are not supported");
      if (!parser.currentToken().isStructStart()) {
        return scalar(parser);
      }
      int start = offset(parser.currentTokenLocation());
      int last = start;
      Map<String, String> meanings = new TreeMap<>();
      while (!parser.nextToken().isStructEnd()) {
        boolean named = parser.currentToken() == JsonToken.PROPERTY_NAME;
        String name = named ? scalar(parser).meaning() : String.valueOf(elements.size());
        if (named) {
          parser.nextToken();
        }
        Value element = value(parser, new ArrayList<>());
        if (!named) {
          elements.add(element);
        }
        meanings.put(name, element.meaning());
        last = element.end();
      }
      // A block has no closing token, and the parser reports its end at the following token.
      int stop = "[{".indexOf(text.charAt(start)) < 0 ? last : offset(parser.currentLocation());
      return new Value(meanings.toString(), text.substring(start, stop), start, stop);
    }

    private Value scalar(YAMLParser parser) {
      int start = offset(parser.currentTokenLocation());
      String source = text.substring(start, offset(parser.currentLocation())).stripTrailing();
      outline.replace(start, start + source.length(), "x".repeat(source.length()));
      return new Value(parser.getString().strip(), source, start, start + source.length());
    }

    /** The parser counts code points. */
    private int offset(TokenStreamLocation location) {
      return text.offsetByCodePoints(0, (int) location.getCharOffset());
    }

    int previous(char punctuation, int offset) {
      return outline.lastIndexOf(String.valueOf(punctuation), offset - 1);
    }

    String indent(int offset) {
      return " ".repeat(offset - lineStart(text, offset));
    }

    List<String> comments(int start, int stop) {
      List<String> comments = new ArrayList<>();
      for (int i = outline.indexOf("#", start); i >= 0 && i < stop; i = outline.indexOf("#", i)) {
        int from = i;
        i = nextLine(text, from);
        comments.add(text.substring(from, i).replaceFirst("\\R$", ""));
      }
      return comments;
    }

    String withEntry(String entry) {
      List<Entry> all = List.copyOf(entries.values());
      if (!flow) {
        return insertLine(text, end, (all.isEmpty() ? "" : indent(all.getFirst().start())) + entry);
      }
      int last = all.isEmpty() ? end : all.getLast().whole().end();
      return splice(text, last, last, (all.isEmpty() ? "" : ", ") + entry);
    }

    /** Removes a range but not its comments, and in flow style, one of the commas beside it. */
    String without(int start, int stop, boolean withComma) {
      int comma = -1;
      if (withComma) {
        int next = stop;
        while (outline.charAt(next) == '#' || Character.isWhitespace(outline.charAt(next))) {
          next++;
        }
        comma = outline.charAt(next) == ',' ? next : previous(',', start);
      }
      String result = comma >= stop ? cut(text, comma, comma + 1) : text;
      result = cut(result, start, stop);
      int line = lineStart(text, start);
      if (comma >= 0 && comma < start) {
        int length = result.length();
        result = cut(result, comma, comma + 1);
        line -= comma < line ? length - result.length() : 0;
      }
      for (String comment : comments(start, stop).reversed()) {
        result = insertLine(result, line, comment);
      }
      return result;
    }
  }
}

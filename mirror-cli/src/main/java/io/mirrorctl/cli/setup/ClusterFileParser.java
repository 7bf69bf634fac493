package io.mirrorctl.cli.setup;

import static java.util.stream.Collectors.joining;

import com.google.common.base.CharMatcher;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import java.io.IOException;
import java.util.List;
import java.util.NavigableMap;
import java.util.TreeMap;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.exc.UnrecognizedPropertyException;

/**
 * The parser of cluster files. {@code setup} writes one long line of JSON, which mail programs and
 * editors may wrap anywhere and to which operators add comments, so the parser accepts both.
 *
 * <p>Errors never quote a value, because the file contains the cluster's secret key.
 */
final class ClusterFileParser {
  private static final List<String> REQUIRED_KEYS =
      List.of("name", "revision", "tls", "hosts", "authority");
  private static final List<String> REQUIRED_HOST_KEYS = List.of("name", "address", "serverId");

  /** Blank characters, including the byte order mark. */
  private static final CharMatcher BLANK = CharMatcher.whitespace().or(CharMatcher.is('\uFEFF'));

  private final StringBuilder json = new StringBuilder();

  /** The line numbers of the file, keyed by the offset in {@link #json} at which each starts. */
  private final NavigableMap<Long, Integer> lineNumbers = new TreeMap<>();

  private boolean inString;
  private boolean escaped;

  private ClusterFileParser() {}

  static ClusterDefinition parse(String text) throws IOException {
    var parser = new ClusterFileParser();
    int number = 0;
    for (String line : text.lines().toList()) {
      parser.append(++number, BLANK.trimFrom(line));
    }
    return parser.decode();
  }

  private void append(int number, String line) {
    if (line.isEmpty() || line.startsWith("#")) {
      return;
    }
    lineNumbers.put((long) json.length(), number);
    for (int i = 0; i < line.length(); i++) {
      char c = line.charAt(i);
      if (!inString && (c == '#' || line.startsWith("//", i))) {
        return;
      }
      json.append(c);
      inString ^= c == '"' && !escaped;
      escaped = c == '\\' && !escaped;
    }
  }

  private ClusterDefinition decode() throws IOException {
    JsonNode tree = readTree();
    if (tree.path("version").asInt(0) == 1) {
      checkKeys(tree, REQUIRED_KEYS, "the file");
      for (JsonNode host : tree.path("hosts")) {
        checkKeys(host, REQUIRED_HOST_KEYS, "a host");
      }
    }
    try {
      return VersionedJsonCodec.decode(json.toString(), ClusterDefinition.class);
    } catch (IOException e) {
      throw e.getCause() instanceof JacksonException invalid
          ? new IOException(describe(invalid), e)
          : e;
    }
  }

  private JsonNode readTree() throws IOException {
    try {
      return ControlSocketJsonSettings.MAPPER.readTree(json.toString());
    } catch (JacksonException e) {
      long offset = e.getLocation() == null ? 0 : Math.max(0, e.getLocation().getCharOffset());
      // The cause is omitted, because its message quotes the text.
      throw new IOException(
          (offset >= json.length() && tooShort()
                  ? "the file ends too early, in line %d"
                  : "line %d is neither valid JSON nor a comment")
              .formatted(lineNumbers.floorEntry(offset).getValue()));
    }
  }

  private boolean tooShort() {
    return inString || CharMatcher.is('{').countIn(json) > CharMatcher.is('}').countIn(json);
  }

  private static void checkKeys(JsonNode object, List<String> keys, String what)
      throws IOException {
    for (String key : keys) {
      if (!object.hasNonNull(key)) {
        throw new IOException("%s lacks the key %s".formatted(what, key));
      }
    }
  }

  private static String describe(JacksonException invalid) {
    String key =
        invalid.getPath().stream()
            .map(step ->
                step.getPropertyName() == null ? "" + step.getIndex() : step.getPropertyName())
            .collect(joining("."));
    if (invalid instanceof UnrecognizedPropertyException) {
      return "the key %s is unknown".formatted(key);
    }
    return invalid.getCause() instanceof IllegalArgumentException rule
            && !key.startsWith("authority")
        ? String.valueOf(rule.getMessage())
        : "the value of %s is invalid".formatted(key);
  }
}

package io.mirrorctl.cli.setup;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import java.io.IOException;
import java.util.List;
import tools.jackson.core.JacksonException;
import tools.jackson.core.exc.UnexpectedEndOfInputException;
import tools.jackson.core.json.JsonReadFeature;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.exc.UnrecognizedPropertyException;

/**
 * The parser of cluster files, which consist of JSON and the comments that operators add.
 *
 * <p>Errors never quote a value, because the file contains the cluster's secret key.
 */
final class ClusterFileParser {
  private static final List<String> REQUIRED_KEYS =
      List.of("name", "revision", "tls", "hosts", "authority");
  private static final List<String> REQUIRED_HOST_KEYS = List.of("name", "address", "serverId");

  private static final ObjectReader READER =
      ControlSocketJsonSettings.MAPPER
          .reader()
          .withFeatures(JsonReadFeature.ALLOW_JAVA_COMMENTS, JsonReadFeature.ALLOW_YAML_COMMENTS);

  private ClusterFileParser() {}

  static ClusterDefinition parse(byte[] content) throws IOException {
    JsonNode tree = readTree(content);
    if (tree.path("version").asInt(0) == 1) {
      checkKeys(tree, REQUIRED_KEYS, "the file");
      for (JsonNode host : tree.path("hosts")) {
        checkKeys(host, REQUIRED_HOST_KEYS, "a host");
      }
    }
    try {
      return VersionedJsonCodec.decode(tree.toString(), ClusterDefinition.class);
    } catch (IOException e) {
      throw e.getCause() instanceof JacksonException invalid
          ? new IOException(describe(invalid), e)
          : e;
    }
  }

  private static JsonNode readTree(byte[] content) throws IOException {
    try {
      return READER.readTree(content);
    } catch (JacksonException e) {
      int line = e.getLocation() == null ? 1 : Math.max(1, e.getLocation().getLineNr());
      // The cause is omitted, because its message quotes the text.
      throw new IOException(
          (e instanceof UnexpectedEndOfInputException
                  ? "the file ends too early, in line %d"
                  : "line %d is neither valid JSON nor a comment, or has been wrapped")
              .formatted(line));
    }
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

package io.mirrorctl.node.daemon.inventory;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import java.io.IOException;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ObjectNode;

/** A codec that stores a record as a JSON object with an additional {@code version} key. */
public final class VersionedJsonCodec {
  private static final String VERSION = "version";

  private VersionedJsonCodec() {}

  public static String encode(Record value) {
    return encode(value, 1);
  }

  static String encode(Record value, int version) {
    ObjectNode tree = ControlSocketJsonSettings.MAPPER.createObjectNode().put(VERSION, version);
    ObjectNode fields = ControlSocketJsonSettings.MAPPER.valueToTree(value);
    return tree.setAll(fields) + "\n";
  }

  /**
   * Decodes a record.
   *
   * @throws IOException if the text is damaged or has another version. The message never quotes the
   *     text, which may contain secrets.
   */
  public static <T extends Record> T decode(String text, Class<T> type) throws IOException {
    return decode(text, type, 1);
  }

  /** Returns whether a text is a record of the given version that has the given key. */
  static boolean matches(String text, int version, String key) {
    try {
      JsonNode tree = ControlSocketJsonSettings.MAPPER.readTree(text.getBytes(UTF_8));
      return tree.path(VERSION).isInt()
          && tree.path(VERSION).intValue() == version
          && tree.has(key);
    } catch (JacksonException damaged) {
      return false;
    }
  }

  static <T extends Record> T decode(String text, Class<T> type, int version) throws IOException {
    try {
      if (ControlSocketJsonSettings.MAPPER.readTree(text.getBytes(UTF_8)) instanceof ObjectNode tree
          && tree.path(VERSION).isInt()) {
        if (tree.remove(VERSION).intValue() != version) {
          throw new IOException("the record was written by a later release");
        }
        return ControlSocketJsonSettings.MAPPER.treeToValue(tree, type);
      }
    } catch (JacksonException e) {
      throw new IOException("the record is damaged or incomplete", e);
    }
    throw new IOException("the record is empty or has another format");
  }
}

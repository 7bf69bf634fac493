package io.mirrorctl.node.daemon.inventory;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import java.io.IOException;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.node.ObjectNode;

/** A codec that stores a record as a JSON object with an additional {@code version} key. */
public final class VersionedJsonCodec {
  private static final String VERSION = "version";

  private VersionedJsonCodec() {}

  public static String encode(Record value) {
    ObjectNode tree = ControlSocketJsonSettings.MAPPER.createObjectNode().put(VERSION, 1);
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
    try {
      if (ControlSocketJsonSettings.MAPPER.readTree(SizeLimitedFileIo.stripLine(text))
              instanceof ObjectNode tree
          && tree.path(VERSION).isInt()) {
        if (tree.remove(VERSION).intValue() != 1) {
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

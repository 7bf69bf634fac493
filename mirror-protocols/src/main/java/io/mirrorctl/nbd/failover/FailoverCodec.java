package io.mirrorctl.nbd.failover;

import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.Nulls;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import tools.jackson.core.JacksonException;
import tools.jackson.core.json.JsonWriteFeature;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.node.ObjectNode;

/** The JSON form of failover records, checkpoints and messages, each with a {@code version} key. */
public final class FailoverCodec {
  private static final String VERSION = "version";
  private static final JsonMapper MAPPER =
      JsonMapper.builder()
          .enable(JsonWriteFeature.ESCAPE_NON_ASCII)
          .changeDefaultNullHandling(_ -> JsonSetter.Value.construct(Nulls.FAIL, Nulls.FAIL))
          .withConfigOverride(
              Optional.class,
              optional -> optional.setNullHandling(JsonSetter.Value.forValueNulls(Nulls.SET)))
          .build();

  /** The data of the NBD option. */
  public record Requests(List<FailoverRequest> requests) {}

  /** The data of the replies to the NBD option. */
  public record Replies(List<FailoverReply> replies) {}

  private FailoverCodec() {}

  /** Returns one line of ASCII. */
  public static String encode(Record value) {
    ObjectNode fields = MAPPER.valueToTree(value);
    return MAPPER.writeValueAsString(MAPPER.createObjectNode().put(VERSION, 1).setAll(fields));
  }

  /**
   * Decodes a value. Unknown keys are ignored, and a missing key counts as null.
   *
   * @throws IOException if the text is invalid or has another version
   */
  public static <T extends Record> T decode(String text, Class<T> type) throws IOException {
    try {
      if (!(MAPPER.readTree(text) instanceof ObjectNode tree) || !tree.path(VERSION).isInt()) {
        throw new IOException("the failover data is empty or has another format");
      }
      if (tree.path(VERSION).intValue() != 1) {
        throw new IOException(
            "the failover data was written by a later release; upgrade this host");
      }
      return MAPPER.treeToValue(tree, type);
    } catch (JacksonException e) {
      throw new IOException("the failover data is invalid: " + e.getOriginalMessage(), e);
    }
  }
}

package io.mirrorctl.node.targets;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableMap;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.json.JsonMapper;

/**
 * What a node that serves targets together with others reports to them about itself:
 * docs/reference/formats.md, Records.
 *
 * @param group tag of its portal group, which is the node's number
 * @param node its name
 * @param incarnation for which the rest counts
 * @param portals where initiators find it, as discovery reports them
 * @param interlink where the other head connects to it, if it has one
 * @param arrays UUIDs of the LUNs whose arrays it has in use
 * @param sessions of initiators at it, by target
 */
record HeadEntry(
    int group,
    String node,
    long incarnation,
    List<String> portals,
    Optional<String> interlink,
    List<String> arrays,
    Map<String, List<TargetStatus.Session>> sessions) {
  private static final int VERSION = 1;

  private static final JsonMapper MAPPER =
      JsonMapper.builder()
          .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
          .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
          .build();

  private record Content(int version, HeadEntry head) {}

  HeadEntry {
    checkArgument(group > 0 && group <= 0xffff, "portal group %s", group);
    portals = ImmutableList.copyOf(portals);
    arrays = ImmutableList.copyOf(arrays);
    sessions = ImmutableMap.copyOf(sessions);
  }

  /**
   * Those of its portals that have an address of their own, so that hosts can hear it elsewhere.
   */
  List<String> addresses() {
    return portals.stream().filter(portal -> !portal.startsWith(":")).toList();
  }

  String encode() {
    return MAPPER.writeValueAsString(new Content(VERSION, this));
  }

  static HeadEntry decode(String text) throws IOException {
    try {
      Content content = MAPPER.readValue(text, Content.class);
      checkArgument(content.version() == VERSION, "its version is %s", content.version());
      return requireNonNull(content.head(), "no head is in it");
    } catch (JacksonException e) {
      throw new IOException(e.getOriginalMessage(), e);
    } catch (IllegalArgumentException | NullPointerException e) {
      throw new IOException(e.getMessage(), e);
    }
  }
}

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
 * The record in which an iSCSI head publishes its portals, arrays and sessions to the other heads;
 * see docs/reference/formats.md, Records.
 *
 * @param group the tag of the node's portal group, which is the node's number
 * @param node the node's name
 * @param incarnation the node incarnation that this entry describes
 * @param portals the addresses at which initiators reach the node, as discovery reports them
 * @param interlink the address at which the other head connects to the node, if the node has an
 *     interlink
 * @param arrays the UUIDs of the LUN arrays that are running on the node
 * @param sessions the initiator sessions at the node, by target
 */
record IscsiHeadRegistration(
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

  private record Content(int version, IscsiHeadRegistration head) {}

  IscsiHeadRegistration {
    checkArgument(group > 0 && group <= 0xffff, "portal group %s", group);
    portals = ImmutableList.copyOf(portals);
    arrays = ImmutableList.copyOf(arrays);
    sessions = ImmutableMap.copyOf(sessions);
  }

  /**
   * Returns the portals that have an explicit host address. These are the only portals of this head
   * that other heads can advertise.
   */
  List<String> addresses() {
    return portals.stream().filter(portal -> !portal.startsWith(":")).toList();
  }

  String encode() {
    return MAPPER.writeValueAsString(new Content(VERSION, this));
  }

  static IscsiHeadRegistration decode(String text) throws IOException {
    try {
      Content content = MAPPER.readValue(text, Content.class);
      checkArgument(content.version() == VERSION, "its version is %s", content.version());
      return requireNonNull(content.head(), "it contains no head entry");
    } catch (JacksonException e) {
      throw new IOException(e.getOriginalMessage(), e);
    } catch (IllegalArgumentException | NullPointerException e) {
      throw new IOException(e.getMessage(), e);
    }
  }
}

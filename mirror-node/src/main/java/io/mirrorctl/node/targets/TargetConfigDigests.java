package io.mirrorctl.node.targets;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.hash.Hashing;
import java.io.IOException;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import tools.jackson.databind.json.JsonMapper;

/**
 * The digests of each head's target configuration, as of that head's last start. A head's record
 * has one line for each target, with the target's name and a digest of its configuration entry
 * (docs/reference/formats.md).
 */
final class TargetConfigDigests {
  private static final String HEADER = "mirrorctl-configured 1\n";

  private TargetConfigDigests() {}

  /**
   * Returns the targets that another node configures differently. A target is omitted if its entry
   * in this node's configuration has changed since the last start.
   */
  static Set<String> conflictingTargets(
      ClusterTargetStore store, String node, List<WantedTarget> entries) throws IOException {
    Map<String, String> records = store.configDigests();
    List<String> own = records.getOrDefault(digest(node), HEADER).lines().toList();
    List<String> all = records.values().stream().flatMap(String::lines).toList();
    Set<String> conflicting = new HashSet<>();
    for (WantedTarget entry : entries) {
      String line = line(entry);
      if (own.contains(line)
          && all.stream()
              .anyMatch(other -> other.startsWith(entry.name() + " ") && !other.equals(line))) {
        conflicting.add(entry.name());
      }
    }
    return conflicting;
  }

  /** Replaces the record of a node. */
  static void record(ClusterTargetStore store, String node, List<WantedTarget> entries)
      throws IOException {
    var text = new StringBuilder(HEADER);
    entries.forEach(entry -> text.append(line(entry)).append('\n'));
    store.putConfigDigests(digest(node), text.toString());
  }

  private static String line(WantedTarget entry) {
    return entry.name()
        + " "
        + digest(JsonMapper.shared().writeValueAsString(TargetConfigSerializer.of(entry)));
  }

  private static String digest(String text) {
    return Hashing.sha256().hashString(text, UTF_8).toString().substring(0, 16);
  }
}

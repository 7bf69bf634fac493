package io.mirrorctl.cli.cluster;

import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import tools.jackson.databind.json.JsonMapper;

/** The earlier name of {@link io.mirrorctl.node.cluster.ClusterMembers}. */
@Deprecated
public record ClusterMembers(
    String cluster,
    long epoch,
    String self,
    String state,
    ZooKeeperUse zookeeper,
    List<Member> nodes) {

  public record Member(
      String name,
      int number,
      OptionalInt slot,
      List<ArraySlot> slots,
      String state,
      long incarnation,
      Optional<String> waiting) {}

  public record ZooKeeperUse(long commits, long renewals, long reads, long changes) {}

  public record ArraySlot(String array, int slot) {}

  /**
   * Converts the current type to this deprecated one, for programs written against the first
   * release.
   */
  public static ClusterMembers of(io.mirrorctl.node.cluster.ClusterMembers current) {
    return JsonMapper.shared().convertValue(current, ClusterMembers.class);
  }
}

package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * The information that a node gives to a monitor that sends alerts. All connected nodes of a
 * cluster report the same findings.
 *
 * @param node the node that was queried
 * @param shared the names of the node's shared arrays
 * @param findings the warnings and critical problems of the whole cluster
 * @param settled whether the absence of a finding shows that its problem has ended. This is false
 *     while planned work is in progress or the report of a node is missing
 * @param starting whether the node has only just started
 * @param record the text of the incident record, which is an empty string if the record was never
 *     written, and absent if the node cannot read and write it
 * @param pools the pool of each member of a volume, by the member's path or URL; nodes of earlier
 *     releases omit this key
 */
@JsonIgnoreProperties(ignoreUnknown = true)
public record AlertView(
    String node,
    List<String> shared,
    List<Finding> findings,
    boolean settled,
    boolean starting,
    Optional<String> record,
    Map<String, String> pools) {
  public AlertView(
      String node,
      List<String> shared,
      List<Finding> findings,
      boolean settled,
      boolean starting,
      Optional<String> record,
      @Nullable Map<String, String> pools) {
    this.node = node;
    this.shared = shared;
    this.findings = findings;
    this.settled = settled;
    this.starting = starting;
    this.record = record;
    this.pools = pools == null ? Map.of() : pools;
  }

  /**
   * Something that an operator should hear about once.
   *
   * @param key the identity of the finding, which is the same on all nodes. A problem that gets
   *     worse keeps its key and gains another finding
   * @param array the affected array, or an empty string
   * @param text a human-readable description
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Finding(String key, Severity severity, String array, String text) {
    /**
     * Returns the key of a problem.
     *
     * @param owner the node that runs the array if the array is not shared, because such arrays can
     *     have the same name; otherwise an empty string
     */
    public static String key(String code, String array, String subject, String owner) {
      return String.join("|", code, array, subject, owner);
    }
  }
}

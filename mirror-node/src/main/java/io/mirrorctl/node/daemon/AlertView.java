package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonCreator;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonProperty;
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
   * @param text a human-readable description on one line
   * @param lines the paragraph for a mail: the headline, the remedy, the evidence and the effects.
   *     It is empty for an event, and if the node runs 0.6
   * @param cause the key of the finding whose paragraph lists this one as an effect, or an empty
   *     string
   * @param deferred whether a documented procedure passes through this condition, so that it needs
   *     an alert only if it lasts longer than planned work may
   */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Finding(
      String key,
      Severity severity,
      String array,
      String text,
      List<String> lines,
      String cause,
      boolean deferred) {
    /** Accepts the findings of 0.6, which end with the text. */
    @JsonCreator
    static Finding fromJson(
        @JsonProperty("key") String key,
        @JsonProperty("severity") Severity severity,
        @JsonProperty("array") String array,
        @JsonProperty("text") String text,
        @JsonProperty("lines") @Nullable List<String> lines,
        @JsonProperty("cause") @Nullable String cause,
        @JsonProperty("deferred") @Nullable Boolean deferred) {
      return new Finding(
          key,
          severity,
          array,
          text,
          lines == null ? List.of() : lines,
          cause == null ? "" : cause,
          deferred != null && deferred);
    }

    /** Creates a finding that has only a text. */
    public Finding(String key, Severity severity, String array, String text) {
      this(key, severity, array, text, List.of(), "", false);
    }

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

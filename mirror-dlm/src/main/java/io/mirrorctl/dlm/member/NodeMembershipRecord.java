package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.ClusterFeature;
import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.dlm.member.Diagnostics.Agent;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Bytes;
import java.util.Optional;
import java.util.SortedMap;

/**
 * The content of a cluster node's ephemeral entry in ZooKeeper. The node describes itself in this
 * entry. If the node is ejected, the reason for the ejection is added to the entry. See
 * docs/reference/formats.md.
 *
 * @param ejectionReason which node ejected the member and why; empty if the member has not been
 *     ejected
 */
record NodeMembershipRecord(
    Incarnation id,
    long timeoutMillis,
    SortedMap<String, String> parameters,
    Optional<String> ejectionReason) {
  private static final int VERSION = 1;
  private static final String KIND = "mirrorctl-member";
  private static final String FENCE_AGENT = "mirrorctl.fence-agent";
  private static final String ARBITER = "mirrorctl.arbiter";
  private static final String CUT = "mirrorctl.cut";
  private static final String FEATURE_PREFIX = "mirrorctl.";

  /** Returns the record of a member that has not been ejected. */
  static NodeMembershipRecord of(
      Incarnation id, long timeoutMillis, MemberSettings settings, MemberPorts ports) {
    var parameters = settings.sharedParameters();
    parameters.put(FENCE_AGENT, ports.fence().isNone() ? "no" : "yes");
    parameters.put(ARBITER, ports.arbiter().isNone() ? "no" : "yes");
    parameters.put(CUT, "yes");
    for (ClusterFeature feature : ClusterFeature.values()) {
      parameters.put(FEATURE_PREFIX + feature.key(), "yes");
    }
    return new NodeMembershipRecord(id, timeoutMillis, parameters, Optional.empty());
  }

  Bytes encode() {
    var text = new TextRecordReader.Writer(KIND, VERSION);
    text.line("id", MembershipRecordFormat.formatIncarnation(id));
    text.line("session-timeout-millis", timeoutMillis);
    text.line("lease-millis", MembershipViewEntry.leaseLength(timeoutMillis).toMillis());
    MembershipRecordFormat.writeParameters(text, parameters);
    ejectionReason.ifPresent(why -> text.line("poison", why));
    return Bytes.utf8(text.toString());
  }

  static NodeMembershipRecord decode(String path, Bytes data) throws UnreadableRecordException {
    return MembershipRecordFormat.read(path, data, KIND, VERSION, NodeMembershipRecord::read);
  }

  private static NodeMembershipRecord read(TextRecordReader lines) {
    Incarnation id = MembershipRecordFormat.parseIncarnation(lines, lines.value("id"));
    long timeout = lines.number("session-timeout-millis", 1, Integer.MAX_VALUE);
    long lease = MembershipViewEntry.leaseLength(timeout).toMillis();
    lines.number("lease-millis", lease, lease);
    SortedMap<String, String> parameters = MembershipRecordFormat.readParameters(lines);
    Optional<String> ejectionReason =
        lines.nextKeyIs("poison") ? Optional.of(lines.value("poison")) : Optional.empty();
    return new NodeMembershipRecord(id, timeout, parameters, ejectionReason);
  }

  Agent fenceAgent() {
    return reportedAgent(FENCE_AGENT);
  }

  Agent arbiter() {
    return reportedAgent(ARBITER);
  }

  boolean supports(ClusterFeature feature) {
    return parameters.containsKey(FEATURE_PREFIX + feature.key());
  }

  private Agent reportedAgent(String parameter) {
    String value = parameters.get(parameter);
    if (value == null) {
      return Agent.NOT_TOLD;
    }
    return value.equals("yes") ? Agent.YES : Agent.NO;
  }

  NodeMembershipRecord withEjectionReason(String why) {
    return new NodeMembershipRecord(id, timeoutMillis, parameters, Optional.of(why));
  }
}

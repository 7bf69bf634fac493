package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.TextRecordReader;
import io.mirrorctl.dlm.member.Diagnostics.Agent;
import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.Bytes;
import java.util.Optional;
import java.util.SortedMap;

/**
 * The content of a member's ephemeral entry. The member writes its own description into the entry,
 * and a node that ejects the member adds the reason. See docs/reference/formats.md.
 *
 * @param poison which node ejected the member and why; empty if the member has not been ejected
 */
record MemberRecord(
    Incarnation id,
    long timeoutMillis,
    SortedMap<String, String> parameters,
    Optional<String> poison) {
  private static final int VERSION = 1;
  private static final String KIND = "mirrorctl-member";
  private static final String FENCE_AGENT = "mirrorctl.fence-agent";
  private static final String ARBITER = "mirrorctl.arbiter";
  private static final String CUT = "mirrorctl.cut";

  /** Returns the record of a member that has not been ejected. */
  static MemberRecord of(
      Incarnation id, long timeoutMillis, MemberSettings settings, MemberPorts ports) {
    var parameters = settings.announced();
    parameters.put(FENCE_AGENT, ports.fence().isNone() ? "no" : "yes");
    parameters.put(ARBITER, ports.arbiter().isNone() ? "no" : "yes");
    parameters.put(CUT, "yes");
    return new MemberRecord(id, timeoutMillis, parameters, Optional.empty());
  }

  Bytes encode() {
    var text = new TextRecordReader.Writer(KIND, VERSION);
    text.line("id", MembershipRecordFormat.word(id));
    text.line("session-timeout-millis", timeoutMillis);
    text.line("lease-millis", MembershipViewEntry.leaseLength(timeoutMillis).toMillis());
    MembershipRecordFormat.write(text, parameters);
    poison.ifPresent(why -> text.line("poison", why));
    return Bytes.utf8(text.toString());
  }

  static MemberRecord decode(String path, Bytes data) throws UnreadableRecordException {
    return MembershipRecordFormat.read(path, data, KIND, VERSION, MemberRecord::read);
  }

  private static MemberRecord read(TextRecordReader lines) {
    Incarnation id = MembershipRecordFormat.incarnation(lines, lines.value("id"));
    long timeout = lines.number("session-timeout-millis", 1, Integer.MAX_VALUE);
    long lease = MembershipViewEntry.leaseLength(timeout).toMillis();
    lines.number("lease-millis", lease, lease);
    SortedMap<String, String> parameters = MembershipRecordFormat.parameters(lines);
    Optional<String> poison =
        lines.at("poison") ? Optional.of(lines.value("poison")) : Optional.empty();
    return new MemberRecord(id, timeout, parameters, poison);
  }

  Agent fenceAgent() {
    return reportedAgent(FENCE_AGENT);
  }

  Agent arbiter() {
    return reportedAgent(ARBITER);
  }

  boolean knowsCut() {
    return parameters.containsKey(CUT);
  }

  private Agent reportedAgent(String parameter) {
    String told = parameters.get(parameter);
    if (told == null) {
      return Agent.NOT_TOLD;
    }
    return told.equals("yes") ? Agent.YES : Agent.NO;
  }

  MemberRecord poisoned(String why) {
    return new MemberRecord(id, timeoutMillis, parameters, Optional.of(why));
  }
}

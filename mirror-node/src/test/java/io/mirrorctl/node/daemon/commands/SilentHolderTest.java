package io.mirrorctl.node.daemon.commands;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.HostName;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRecord.Holder;
import io.mirrorctl.nbd.failover.FailoverRecord.State;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.HostShutdownReadiness.Reason;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;

/** Tests the reports about an array whose failover record still names a dead holder. */
class SilentHolderTest {
  private static final String HOLDER = "the holder";

  /** Returns a record in which this host is the only standby. */
  private static FailoverRecord record(boolean paused) {
    return new FailoverRecord(
        "vol",
        Map.of(),
        1,
        1,
        Optional.of(new Holder(new UUID(1, 1), HOLDER, 15_000, true, true)),
        Optional.empty(),
        List.of(
            new Candidate(HOLDER, State.OFFLINE, true, Optional.empty(), 1, 1),
            new Candidate(HostName.local(), State.ONLINE, true, Optional.empty(), 1, 1)),
        paused,
        Optional.empty(),
        Optional.empty(),
        Optional.empty());
  }

  private static List<String> reasonsNotToStop(boolean silent) {
    List<Reason> reasons = new ArrayList<>();
    OkToStopCheck.checkFailover(
        "vol", "n1", new FailoverView(record(false), silent), reasons, new ArrayList<>());
    return reasons.stream().map(Reason::kind).toList();
  }

  private static Optional<String> shownHost(String attachedBy, boolean paused) {
    var view = new FailoverView(record(paused), true);
    return ArrayHolder.of(Optional.of(attachedBy), Optional.of(view)).host();
  }

  @Test
  void theLastStandbyMustNotStop() {
    assertThat(reasonsNotToStop(false)).isEmpty();
    assertThat(reasonsNotToStop(true)).containsExactly("no-standby");
  }

  @Test
  void aStandbyThatAbstainsNeedsAResumeInsteadOfAStart() {
    var failure = Optional.of(new FailoverRecord.Failure("db.service has failed", true));
    var record =
        new FailoverRecord(
            "vol",
            Map.of(),
            1,
            1,
            record(false).holder(),
            Optional.empty(),
            List.of(
                new Candidate("n1", State.ONLINE, true, Optional.empty(), 1, 1),
                new Candidate("n2", State.ONLINE, true, failure, 2, 1)),
            false,
            Optional.empty(),
            Optional.empty(),
            Optional.empty());
    List<Reason> reasons = new ArrayList<>();
    OkToStopCheck.checkFailover(
        "vol", "n1", new FailoverView(record, true), reasons, new ArrayList<>());
    assertThat(reasons).singleElement().asString().contains("mirrorctl failover vol --resume");
  }

  @Test
  void anOrdinaryAttachmentDuringAPauseIsShown() {
    assertThat(shownHost("h7", true)).contains("h7");
    assertThat(shownHost(HOLDER, true)).isEmpty();
    assertThat(shownHost("an earlier holder", false)).isEmpty();
  }
}

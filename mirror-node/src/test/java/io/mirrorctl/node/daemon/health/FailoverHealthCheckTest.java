package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRecord.Holder;
import io.mirrorctl.nbd.failover.FailoverRecord.State;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.nbd.failover.HostProfile;
import io.mirrorctl.nbd.failover.InactiveUnit;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.health.FailoverHealthCheck.Nodes;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class FailoverHealthCheckTest {
  private static final Nodes BOTH_RUN = new Nodes(List.of("h1", "h2"), List.of(), List.of());
  private static final long MARGIN = FailoverHealthCheck.REBOOT_MARGIN.toMillis();

  private final FailoverHealthCheck check = new FailoverHealthCheck();

  /** Returns a record in which h1 is the holder, and h2 has an entry of an earlier release. */
  private static FailoverView view(State standby, InactiveUnit... inactive) {
    var profile =
        new HostProfile(
            Optional.of("localhost"),
            List.of("--mount-options", "noatime", "--via", "nbd", "--force"));
    return new FailoverView(
        new FailoverRecord(
            "vol",
            Map.of(
                "--at",
                "/srv/my 5%",
                "--start",
                "db.service web.socket",
                "--address",
                "192.0.2.50/24"),
            1,
            1,
            Optional.of(new Holder(new UUID(1, 1), "h1", 15_000, true, true, List.of(inactive))),
            Optional.empty(),
            List.of(
                new Candidate(
                    "h1", State.ONLINE, true, Optional.empty(), 1, 1, Optional.of(profile)),
                new Candidate("h2.example.com", standby, true, Optional.empty(), 2, 1)),
            false,
            Optional.empty(),
            Optional.empty(),
            Optional.empty()),
        false);
  }

  /** Returns a record without profiles, in which h1 holds the array or has left. */
  private static FailoverView view(long term, Optional<Holder> holder, boolean standbyIsServed) {
    var left =
        new FailoverRecord.Vacancy(
            "h1", new FailoverRecord.Reason(FailoverRecord.Cause.STOP, "h1 left"));
    return new FailoverView(
        new FailoverRecord(
            "vol",
            Map.of(),
            term,
            1,
            holder,
            Optional.of(left).filter(_ -> holder.isEmpty()),
            List.of(
                new Candidate(
                    "h1",
                    holder.isPresent() ? State.ONLINE : State.WITHDRAWN,
                    true,
                    Optional.empty(),
                    1,
                    1),
                new Candidate("h2", State.ONLINE, standbyIsServed, Optional.empty(), 2, 1)),
            false,
            Optional.empty(),
            Optional.empty(),
            Optional.empty()),
        false);
  }

  private static FailoverView held(long term, boolean running) {
    return view(
        term, Optional.of(new Holder(new UUID(1, term), "h1", 15_000, running, true)), true);
  }

  private List<Problem> problems(FailoverView view, Nodes nodes, long millis) {
    return check.findProblems("vol", view, nodes, millis).stream()
        .map(one -> one.toProblem("h1", Instant.EPOCH, one.isPlanned()))
        .toList();
  }

  private static List<String> codes(List<Problem> problems) {
    return problems.stream().map(one -> one.code() + " " + one.severity()).toList();
  }

  @Test
  void aReinstalledHostGetsTheWholeCommand() {
    Problem early = problems(view(State.OFFLINE), BOTH_RUN, 0).getFirst();
    List<Problem> found = problems(view(State.OFFLINE), BOTH_RUN, MARGIN);

    assertThat(codes(found))
        .containsExactly("failover-host-missing warning", "failover-no-standby warning");
    assertThat(found.getFirst().host()).contains("h2");
    assertThat(early.command()).isEmpty();
    assertThat(early.advice()).endsWith(found.getFirst().command().orElseThrow());
    assertThat(found.getFirst().command())
        .contains(
            "mirrorctl attach vol --at '/srv/my 5%' --failover --start db.service --start web.socket --address 192.0.2.50/24 --mount-options noatime");
  }

  @Test
  void aRebootOfTheOnlyStandbyIsNoWarningButItsLossIs() {
    var stopped = new Nodes(List.of("h1"), List.of("h2"), List.of());
    var lost = new Nodes(List.of("h1"), List.of(), List.of("h2"));
    FailoverView offline = view(State.OFFLINE);

    assertThat(codes(problems(offline, BOTH_RUN, 0))).allMatch(code -> code.endsWith(" info"));
    assertThat(codes(problems(offline, stopped, MARGIN)))
        .containsExactly("failover-no-standby info");
    assertThat(codes(problems(offline, BOTH_RUN, 3 * MARGIN)))
        .allMatch(code -> code.endsWith(" info"));
    assertThat(problems(view(State.ONLINE), BOTH_RUN, 4 * MARGIN)).isEmpty();
    assertThat(codes(problems(offline, lost, 5 * MARGIN)))
        .containsExactly("failover-no-standby warning");
  }

  /** Returns a record after a change, in which the standby h2 is as given. */
  private static FailoverView changed(Optional<HostProfile.Adoption> standby) {
    List<Candidate> hosts =
        List.of(
            adopting("h1", Optional.of(new HostProfile.Adoption(1, Optional.empty()))),
            adopting("h2", standby));
    var holder = new Holder(new UUID(1, 1), "h1", 15_000, true, true);
    return new FailoverView(
        new FailoverRecord(
            "vol",
            Map.of("revision", "1"),
            1,
            1,
            Optional.of(holder),
            Optional.empty(),
            hosts,
            false,
            Optional.empty(),
            Optional.empty(),
            Optional.empty()),
        false);
  }

  private static Candidate adopting(String host, Optional<HostProfile.Adoption> adoption) {
    var profile = new HostProfile(Optional.of(host), List.of(), adoption);
    return new Candidate(host, State.ONLINE, true, Optional.empty(), 1, 1, Optional.of(profile));
  }

  @Test
  void aChangeOfTheSettingsIsNoWarningUnlessAHostCannotFollow() {
    var installing = new HostProfile.Adoption(0, Optional.empty());
    var stuck = new HostProfile.Adoption(0, Optional.of(new HostProfile.Obstacle(1, "no unit")));

    assertThat(codes(problems(changed(Optional.of(installing)), BOTH_RUN, 0)))
        .containsExactly("failover-no-standby info", "failover-old-settings info");
    assertThat(codes(problems(changed(Optional.of(stuck)), BOTH_RUN, 0)))
        .containsExactly("failover-no-standby warning", "failover-old-settings warning");
    assertThat(problems(changed(Optional.empty()), BOTH_RUN, 0).getLast().command())
        .contains("mirrorctl upgrade");
  }

  @Test
  void aStartThatHangsBecomesCritical() {
    long limit = FailoverHealthCheck.TRANSITION_LIMIT.toMillis();
    assertThat(codes(problems(held(1, false), BOTH_RUN, 0)))
        .containsExactly("failover-not-running info");
    assertThat(codes(problems(held(1, false), BOTH_RUN, limit)))
        .containsExactly("failover-not-running critical");
    assertThat(problems(held(1, true), BOTH_RUN, 2 * limit)).isEmpty();
    assertThat(codes(problems(held(1, false), BOTH_RUN, 3 * limit)))
        .containsExactly("failover-not-running info");
    assertThat(codes(problems(held(2, false), BOTH_RUN, 4 * limit)))
        .containsExactly("failover-not-running info");
  }

  @Test
  void aReleaseIsPlannedOnlyIfAStandbyCanTakeOver() {
    assertThat(codes(problems(view(1, Optional.empty(), true), BOTH_RUN, 0)))
        .containsExactly("failover-no-holder info");
    assertThat(codes(problems(view(1, Optional.empty(), false), BOTH_RUN, 0)))
        .containsExactly("failover-no-holder critical");
  }

  @Test
  void aWriteByAnOlderNodeDoesNotEndTheAlarm() {
    var stopped = new InactiveUnit("db.service", InactiveUnit.State.STOPPED, List.of());
    var _ = problems(view(State.ONLINE, stopped), BOTH_RUN, 0);
    assertThat(codes(problems(held(1, true), BOTH_RUN, 1000)))
        .containsExactly("failover-not-running critical");
    assertThat(problems(held(1, true), BOTH_RUN, FailoverHealthCheck.REPORT_LIFETIME.toMillis()))
        .isEmpty();
  }

  @Test
  void aFinishedOneShotKeepsTheStateRunning() {
    FailoverView view =
        view(State.ONLINE, new InactiveUnit("db.service", InactiveUnit.State.EXITED, List.of()));
    var shown = ArrayHolder.of(Optional.empty(), Optional.of(view)).failover().orElseThrow();
    assertThat(shown.state()).isEqualTo("running");
  }

  @Test
  void aStoppedUnitIsCriticalAndIsNotShownAsRunning() {
    FailoverView view =
        view(
            State.ONLINE,
            new InactiveUnit("db.service", InactiveUnit.State.STOPPED, List.of("db.service")));
    List<Problem> found = problems(view, BOTH_RUN, 0);
    var shown = ArrayHolder.of(Optional.empty(), Optional.of(view)).failover().orElseThrow();

    assertThat(codes(found)).containsExactly("failover-not-running critical");
    assertThat(found.getFirst().command()).contains("systemctl start db.service");
    assertThat(found.getFirst().host()).contains("h1");
    assertThat(shown.servicesRun()).isFalse();
    assertThat(shown.services())
        .containsExactly(
            new ArrayHolder.Service("db.service", "stopped"),
            new ArrayHolder.Service("web.socket", "running"));
  }
}

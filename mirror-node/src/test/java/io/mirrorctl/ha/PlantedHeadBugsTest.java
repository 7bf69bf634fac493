package io.mirrorctl.ha;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import io.mirrorctl.planted.SeedSearch;
import java.util.List;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Verifies that the simulation of heads fails when a step of the protocol is removed. */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedHeadBugsTest {
  /**
   * The number of runs within which each bug must be detected. The rarest appears in one run out of
   * twenty.
   */
  private static final int MAX_RUNS = 100;

  private static final String STATE = "scsi/state/LunRecordAccessor";
  private static final String GATE = "ha/ClusterLunAdmissionGate";
  private static final String LOCK = "ha/LunAdmissionLock";
  private static final String RANGE = "cluster/ClusterRangeLock";
  private static final String GROUPS = "node/targets/IscsiHeadPortGroups";

  /**
   * A planted bug and the profile that must detect it.
   *
   * @param shows a part of the expected failure message
   */
  record BugCase(PlantedBug bug, String profile, String shows) {
    @Override
    public String toString() {
      return bug.name();
    }
  }

  private static BugCase bug(
      String name, String file, String right, String wrong, String profile, String shows) {
    var bug = PlantedBug.of(name, file, right, wrong);
    return new BugCase(bug, profile, shows);
  }

  /**
   * Returns the bugs to plant. {@code -Dplanted.bugs=PART} selects only those whose names contain
   * PART.
   */
  static List<BugCase> bugs() {
    String part = System.getProperty("planted.bugs", "");
    return ALL.stream().filter(bugCase -> bugCase.toString().contains(part)).toList();
  }

  private static final PlantedBug OWN_MASTER =
      PlantedBug.of(
              "a head treats itself as the master when the interlink is down",
              GROUPS,
              "boolean isMaster = snapshot.master(assignment, array).filter(head::equals).isPresent();",
              "boolean isMaster = linked ? snapshot.master(assignment, array).filter(head::equals).isPresent() : tag == localGroup;")
          .with(
              GROUPS,
              "public boolean isMaster(LunRecord record) { return",
              "public boolean isMaster(LunRecord record) { return proxy != null && !proxy.isReachable() ||");

  private static final List<BugCase> ALL =
      List.of(
          bug(
              "a head yields the gate without draining its commands",
              GATE,
              "&& !replica.isStopped()) { replica.drain();",
              "&& !replica.isStopped()) {",
              HeadSimulationRun.CALM,
              " answers "),
          bug(
              "a head changes the LUN record without draining its own commands",
              STATE,
              "if (takeoverComplete && commandGate.close()) {",
              "if (takeoverComplete && (commandGate.close() || true)) {",
              HeadSimulationRun.TROUBLED,
              "is under way"),
          bug(
              "a head responds before the takeover of a dead head's commands is complete",
              STATE,
              "boolean takeoverComplete = gate.isTakeoverComplete();",
              "boolean takeoverComplete = true;",
              HeadSimulationRun.TROUBLED,
              "is under way"),
          bug(
              "a head uses its cached LUN record when a newer one has been lost",
              GATE,
              "LunRecord latest = store.loadRequired();",
              "LunRecord latest = store.load().orElse(replica.record());",
              HeadSimulationRun.TROUBLED,
              " as LunRecord"),
          bug(
              "a head drops the gate to NL in a separate commit before it requests PR",
              LOCK,
              "lockspace.run(List.of(Step.to(gate, LockMode.NL), new Step(gate, reacquire)));",
              "lockspace.run(List.of(Step.to(gate, LockMode.NL))).thenCompose(_ -> lockspace.run(List.of(new Step(gate, reacquire))));",
              HeadSimulationRun.CALM,
              "hears of version"),
          bug(
              "a head that yields the gate reacquires it ahead of the waiting head",
              LOCK,
              "LockRequest.to(LockMode.PR).behindOthers();",
              "LockRequest.to(LockMode.PR);",
              HeadSimulationRun.CALM,
              "refuses without a cause"),
          bug(
              "heads request the gate in EX mode without first acquiring the turn lock",
              LOCK,
              "CompletableFuture<LockOutcome> request = turn.convert(LockMode.EX); return grantedOrCancel(turn, request, awaitUntil(request, deadline));",
              "return true;",
              HeadSimulationRun.CALM,
              "Deadlock"),
          bug(
              "a standalone node changes the LUN record without draining its commands",
              STATE,
              "if (takeoverComplete && commandGate.close()) {",
              "if (takeoverComplete && (commandGate.close() || true)) {",
              HeadSimulationRun.ALONE,
              "is under way"),
          bug(
              "a standalone node does not save registrations",
              "scsi/state/LunRecord",
              "sanitizing, reservations, VolatileLunState.NONE,",
              "sanitizing, Reservations.NONE, VolatileLunState.NONE,",
              HeadSimulationRun.ALONE,
              "the node starts with"),
          bug(
              "a standalone node leaves a rejected change in its store",
              "scsi/state/LunRecordStore",
              "save(old);",
              "load();",
              HeadSimulationRun.ALONE,
              "the node starts with"),
          bug(
              "a standalone node starts with the session holds of its previous process",
              "scsi/state/SingleHeadLunAdmissionGate",
              "found.map(LunRecord::afterRestart)",
              "found",
              HeadSimulationRun.ALONE,
              "outlasts its process"),
          new BugCase(OWN_MASTER, HeadSimulationRun.TROUBLED, "and the master is"),
          bug(
              "a head takes over as master when the interlink is down",
              "node/targets/LunMasterElection",
              "elections.computeIfAbsent(array, _ -> new LunElection(array, unit)).checkMasters()",
              """
              {
                LunElection election = elections.computeIfAbsent(array, _ -> new LunElection(array, unit));
                if (unit.groups().masterForwarder() instanceof io.mirrorctl.ha.ScsiCommandForwarder link && !link.isReachable()) {
                  env.ioWhenPossible(() -> election.becomeMaster(unit.state().record().roles().master()));
                }
                election.checkMasters();
              }
              """,
              HeadSimulationRun.CALM,
              "and all heads are well"),
          bug(
              "each head reports itself as the preferred head",
              GROUPS,
              "boolean isPreferred = isMaster && assignment.preferred().filter(one -> one == tag).isPresent();",
              "boolean isPreferred = tag == localGroup;",
              HeadSimulationRun.CALM,
              "answers REPORT TARGET PORT GROUPS with"),
          bug(
              "each head reports a different serial number for the LUN",
              "scsi/VitalProductDataPages",
              "toHexDigits(task.unit().state().record().identity())",
              "toHexDigits(task.nexus().session().head())",
              HeadSimulationRun.CALM,
              "answers INQUIRY, page 80 with"),
          bug(
              "a head holds the gate while the master executes a forwarded command",
              "scsi/ScsiTaskDispatcher",
              "task.unlockRecord(); return new ForwardedScsiCommand(task).execute(",
              "return new ForwardedScsiCommand(task).execute(",
              HeadSimulationRun.CALM,
              "refuses without a cause"),
          bug(
              "a head releases a range while it is still writing to it",
              RANGE,
              "if (activeRequests == 0) { boolean mayRead",
              "if (true) { boolean mayRead",
              HeadSimulationRun.TROUBLED,
              "while another head does"),
          bug(
              "a head drops the data that arrives with the result of a forwarded read",
              "ha/ForwardedCommandSender",
              "dataInBuffer.put(0, returned, returned.position(), returned.remaining());",
              "",
              HeadSimulationRun.CALM,
              " reads "),
          bug(
              "a head does not acquire a range when the holder tells it to",
              RANGE,
              "acquireOnNextRequest = heldMode == LockMode.NL;",
              "",
              HeadSimulationRun.CALM,
              "goes on visiting"),
          bug(
              "a write begins although its host has abandoned the path",
              "core/block/ClientLivenessCheck",
              "if (CURRENT.isBound() && !CURRENT.get().valid.getAsBoolean())",
              "if (false)",
              HeadSimulationRun.TROUBLED,
              "lands behind"));

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(BugCase bugCase) throws Exception {
    new SeedSearch(HeadSimulationRun.class, bugCase.profile(), MAX_RUNS)
        .assertFinds(bugCase.bug(), bugCase.shows());
  }
}

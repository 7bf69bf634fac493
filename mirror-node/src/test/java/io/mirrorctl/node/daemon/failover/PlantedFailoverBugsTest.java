package io.mirrorctl.node.daemon.failover;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.List;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Verifies that the failover simulation fails when a rule of the protocol is removed. */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedFailoverBugsTest {
  private static final String SETTINGS = "FailoverSettingsSimulationTest#";
  private static final String PODS = "FailoverPodSimulationTest#";
  private static final String LEASE = "nbd/failover/FailoverLease";
  private static final String RULES = "nbd/failover/FailoverRules";
  private static final String OBSERVER = "nbd/failover/FailoverObserver";
  private static final String CLOCK = "node/daemon/failover/ObservationClock";
  private static final String COORDINATOR = "node/daemon/failover/FailoverCoordinator";
  private static final String LOCK = "node/daemon/arrays/ClusterWideAttachmentLock";

  record BugCase(PlantedBug bug, String test, String symptom) {
    @Override
    public String toString() {
      return bug.name();
    }
  }

  private static BugCase bug(
      String name, String file, String right, String wrong, String test, String symptom) {
    return new BugCase(
        PlantedBug.of("failover-" + name, file, right, wrong),
        "node.daemon.failover." + (test.contains("#") ? test : "FailoverSimulationTest#" + test),
        symptom);
  }

  private static final List<BugCase> ALL =
      List.of(
          bug(
              "confirm: a delayed winner is admitted without the lease",
              LOCK,
              "return isKept ?",
              "return true ?",
              "aWinnerThatFreezesBeforeItAttachesNeverDisplacesItsSuccessor",
              "admitted after its successor"),
          bug(
              "evict: a replaced holder keeps the attach lock",
              LOCK,
              "record -> !record.heldBy(client.id())",
              "_ -> false",
              "aHolderWithAFrozenSupervisorIsEvictedWhileItWrites",
              "until another host serves"),
          bug(
              "flood: an eviction keeps ZooKeeper busy until the last write ends",
              "nbd/server/AttachedClient",
              "evict(current);",
              "evict(current); return;",
              "anEvictionWaitsQuietlyForASlowWrite",
              "commits during the eviction"),
          bug(
              "grace: a successor waits for the grace period",
              LOCK,
              "skipsGrace ? _ -> Optional.empty() : standing",
              "standing",
              "aHolderWithAFrozenSupervisorIsEvictedWhileItWrites",
              "until another host serves"),
          bug(
              "race: a write that lost a race is repeated unchanged",
              COORDINATOR,
              "_ -> onConflict.run()",
              "_ -> write(array, record, entry(array).version, result, onWritten, onConflict)",
              "onlyOneOfTwoRacingStandbysWins",
              "winners"),
          bug(
              "unreadable: a holder gives way to a node that has no disks either",
              COORDINATOR,
              "|| arrays.canRead(array)",
              "|| true",
              "nothingMovesWhileNoNodeCanUseTheDisks",
              "terms"),
          bug(
              "early: a holder is replaced before its lease has ended",
              OBSERVER,
              "return hasLasted(renewal(), takeoverTime());",
              "return hasLasted(renewal(), takeoverTime().minusSeconds(9));",
              "aHolderWithAFrozenSupervisorIsEvictedWhileItWrites",
              "the services overlap"),
          bug(
              "head-start: any host starts the services after a power cut",
              OBSERVER,
              "return !sawRenewal",
              "return false",
              "thePreviousHolderComesFirstAfterAllHostsLostPower",
              "the holder after the restart"),
          bug(
              "settle: a node that regains ZooKeeper replaces the holder immediately",
              CLOCK,
              "connected && nanos() >= settledAtNanos",
              "connected",
              "aNodeThatRegainsZooKeeperGivesTheHolderTimeToRenew",
              "terms"),
          bug(
              "stall: a stall of the node counts as silence",
              CLOCK,
              "Math.min(now - lastTickNanos, 2 * TICK.toNanos())",
              "now - lastTickNanos",
              "aStallOfTheNodesDoesNotCountAsSilence",
              "terms"),
          bug(
              "short: the lease does not outlast an election",
              "core/env/Timeouts",
              "sessionTimeout.plus(FAILOVER_RENEWAL).plusSeconds(3)",
              "sessionTimeout.minus(FAILOVER_RENEWAL)",
              "nothingMovesWhenAnotherHostDiesWithZooKeepersLeader",
              "lapses"),
          bug(
              "hedge: renewals wait for a frozen node",
              "nbd/failover/FailoverLeases",
              "!hedged && !closed",
              "false",
              "nothingMovesWhenTheHoldersNodeDiesOrFreezes",
              "terms"),
          bug(
              "send-time: the lease counts from the reply",
              LEASE,
              "return sent.sequence() +",
              "return clock.read() +",
              "aCutOffHolderStopsBeforeItsSuccessorStartsEvenAfterASlowReply",
              "the services overlap"),
          bug(
              "unconfirmed: an outdated record extends the lease",
              LEASE,
              "if (committed) { onRenewed",
              "if (true) { onRenewed",
              "FailoverLeaseTest#anOutdatedRecordDoesNotExtendTheLease",
              "phase"),
          bug(
              "outdated: an outdated record displaces the holder",
              LEASE,
              "phase.isHolder() && committed &&",
              "phase.isHolder() &&",
              "FailoverLeaseTest#anOutdatedRecordDoesNotDisplaceTheHolder",
              "aborts"),
          bug(
              "displace: a replaced holder never stands by",
              LEASE,
              "committed && isFromHolder(sent)",
              "false",
              "aCutOffHolderStopsBeforeItsSuccessorStartsEvenAfterASlowReply",
              "two stand by"),
          bug(
              "restore: a restarted supervisor forgets the deadline",
              LEASE,
              "this.deadlineNanos = initial.deadlineNanos();",
              "",
              "nothingMovesWhenTheSupervisorRestartsDuringAnElection",
              "lapses"),
          bug(
              "give-up: a holder without a connection renews forever",
              LEASE,
              "checkAccess(record);",
              "",
              "aHolderWithoutAConnectionGivesWayToAStandby",
              "until another host serves"),
          bug(
              "stopping: a host that shuts down competes for the array",
              LEASE,
              "host.mayAcquire() ? Intent.STAND_BY : Intent.WAIT",
              "Intent.STAND_BY",
              "aStoppingHostReleasesWithoutWaitingAndNeverAcquires",
              "terms"),
          bug(
              "accept: the holder stops before the destination responds",
              LEASE,
              "move.filter(Move::accepted)",
              "move",
              "aMoveToABadDestinationStopsNothing",
              "terms"),
          bug(
              "renewal: a renewal leaves no trace in the record",
              RULES,
              "renewals++;",
              "",
              "nothingMovesWhenAnotherHostDiesWithZooKeepersLeader",
              "the services overlap"),
          bug(
              "erased: a missing record counts as a free array",
              RULES,
              "return observer.hasLeaseEnded()",
              "return (term == 0 || observer.hasLeaseEnded())",
              "theServicesDoNotOverlapAfterTheRecordWasLost",
              "the services overlap"),
          bug(
              "reserve: any standby takes an array that is moving",
              RULES,
              "return move.isPresent() ? isDestination",
              "return move.isPresent() ? true",
              "aMoveIsReservedForASlowDestinationButNotForever",
              "during the reservation"),
          bug(
              "pause: a standby takes over during a pause",
              RULES,
              "(!paused && !(isOtherHost",
              "(!(isOtherHost",
              "aPauseSuspendsTakeoversButNotMoves",
              "terms"),
          bug(
              "abstain: a host whose services failed overtakes a healthy standby",
              RULES,
              "defers || !observer.runsArray()",
              "!observer.runsArray()",
              "aStandbyWithoutARecentFailureComesFirst",
              "the successor"),
          bug(
              "orphan: all standbys abstain although the array has no holder",
              RULES,
              "self.abstains() && !draft().standbys().isEmpty()",
              "self.abstains()",
              "aLostHolderIsReplacedAlthoughTheServiceHasFailedEverywhere",
              "until another host serves"),
          bug(
              "tour: every move gives the failed hosts another attempt",
              RULES,
              "if (hasLostHolder())",
              "if (true)",
              "eachHostGetsOneAttemptAfterTheHolderIsLost",
              "terms"),
          bug(
              "rename: an upgraded host leaves its former entry behind",
              RULES,
              "adoptFormerEntry(beat);",
              "",
              "upgradedSupervisorsRenameTheirEntriesWithoutAMove",
              "the candidates"),
          bug(
              "endless: a service that fails everywhere keeps moving",
              RULES,
              "host.failure().isEmpty() || beat.failure().isPresent()",
              "true",
              "aServiceThatFailsEverywhereStaysOnTheLastHostUntilItIsResumed",
              "terms"),
          bug(
              "delayed: a delayed heartbeat undoes a later one",
              RULES,
              "beat.sequence() < before.sequence()",
              "false",
              "aDelayedHeartbeatDoesNotUndoAWithdrawal",
              "the withdrawn host"),
          bug(
              "delete: a volume is deleted while its candidates are offline",
              "node/daemon/volumes/VolumeUsers",
              "host.state() != FailoverRecord.State.WITHDRAWN",
              "host.state() == FailoverRecord.State.ONLINE",
              "aVolumeIsNotDeletedWhileItsCandidatesAreOffline",
              "a reserved volume was deleted"),
          bug(
              "settings: a host with other settings takes over",
              RULES,
              "mayRefuse || disagreeingWith(beat.enrollment()).isEmpty()) { agreeOnSettings(beat.enrollment());",
              "true) { name = beat.enrollment().name(); settings = beat.enrollment().settings();",
              "aHostWithOtherSettingsIsRefusedAndNeverAcquires",
              "terms"),
          bug(
              "old-settings: a host that has missed a change takes over",
              RULES,
              "if (isOutdated(beat.enrollment()))",
              "if (false)",
              SETTINGS + "aHostWithASupervisorOfRelease06NeverRunsAfterAChange",
              "starts old settings"),
          bug(
              "old-supervisor: the settings change beside a running supervisor of 0.6",
              RULES,
              "host.adoption().isEmpty() &&",
              "false &&",
              SETTINGS + "aHostWithASupervisorOfRelease06NeverRunsAfterAChange",
              "refusal"),
          bug(
              "old-restart: a lapsed holder restarts before it looks at the settings",
              LEASE,
              "followSettings(record);",
              "if (phase != Phase.LAPSED && phase != Phase.STARTING) { followSettings(record); }",
              SETTINGS + "aHolderThatWasFrozenDuringAChangeRestartsWithTheNewSettings",
              "starts old settings"),
          bug(
              "overwrite: a change undoes a concurrent one",
              RULES,
              "FailoverSettings.revisionOf(next) != revision() + 1",
              "false",
              SETTINGS + "aChangeReachesAllHostsWithoutARestartAndAConcurrentOneIsRefused",
              "refusal"),
          bug(
              "lost-change: a lost record returns with old settings",
              RULES,
              "term == 0 && enrollment.revision() > revision()",
              "false",
              SETTINGS + "aChangeSurvivesTheLossOfTheRecord",
              "the revision"),
          bug(
              "rejected: settings that the holder has rejected stay",
              RULES,
              "undoRejectedChange(beat);",
              "",
              SETTINGS + "aChangeThatTheHolderRejectsIsUndone",
              "until the change is undone"),
          bug(
              "outsider: an outside client chooses the units of the hosts",
              RULES,
              "if (!isFromHost)",
              "if (false)",
              SETTINGS + "anOutsideClientCannotChooseWhatTheHostsRun",
              "refusal"),
          bug(
              "pod-return: a displaced host takes the volume back without a pod",
              LEASE,
              "departure.isPresent() || enrollment.servesPods()",
              "departure.isPresent()",
              PODS + "aDisplacedHostWithdraws",
              "until the old host has withdrawn"),
          bug(
              "pod-dead-host: a replaced host keeps its volume reserved",
              RULES,
              "next.state() == State.OFFLINE && hasNoPods(host)",
              "false",
              PODS + "aDeadHostIsReportedUntilItHasBeenReplaced",
              "until the volume is free"),
          bug(
              "pod-shutdown: the pods of a host that has shut down are not moved",
              RULES,
              ".or(() -> vacancy.map(Vacancy::from))",
              "",
              PODS + "aShutdownIsReportedButAnUnstagingIsNot",
              "after a shutdown"),
          bug(
              "pod-settings: a host with pods stands by for the services of attach --failover",
              RULES,
              "!enrollment.servesPods() && enrollment.revision()",
              "enrollment.revision()",
              PODS + "podsAndServicesRefuseEachOther",
              "refusal"));

  /** {@code -Dplanted.bugs=PART} selects only the bugs whose names contain PART. */
  static List<BugCase> bugs() {
    String part = System.getProperty("planted.bugs", "");
    return ALL.stream().filter(bugCase -> bugCase.toString().contains(part)).toList();
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(BugCase bugCase) throws Exception {
    bugCase.bug().assertFoundBy(bugCase.test(), bugCase.symptom());
  }
}

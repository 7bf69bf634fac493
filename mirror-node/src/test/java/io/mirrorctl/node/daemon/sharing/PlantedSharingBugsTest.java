package io.mirrorctl.node.daemon.sharing;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.List;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Verifies that the tests of shared attachments fail when a rule of the nodes is removed. */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedSharingBugsTest {
  private static final String HOST = "node/daemon/sharing/SharingHost";
  private static final String GROUP = "node/daemon/sharing/SharerGroup";
  private static final String LOCK = "node/daemon/arrays/ClusterWideAttachmentLock";
  private static final String EXCLUDED = "writes after a client that excludes it";
  private static final String UNDER_ATTACHMENT = "an unattached client writes under an attachment";
  private static final String REFUSED = "is refused permanently";

  record BugCase(PlantedBug bug, String test, String symptom) {
    @Override
    public String toString() {
      return bug.name();
    }
  }

  private static BugCase bug(
      String name, String file, String right, String wrong, String test, String symptom) {
    return new BugCase(
        PlantedBug.of("sharing-" + name, file, right, wrong),
        "node.daemon.sharing." + (test.contains("#") ? test : "SharingSimulationTest#" + test),
        symptom);
  }

  private static final List<BugCase> ALL =
      List.of(
          bug(
              "resend: another node admits a host whose write is in flight",
              HOST,
              "if (!lock.acquire(remaining(deadline))) { throw",
              "if (false) { throw",
              "aWriteIsResentOnlyAfterItsFirstCopyHasEnded",
              "writes after the acknowledgement"),
          bug(
              "revoke: a revocation does not wait for another node",
              HOST,
              "if (!lock.acquire(remaining(deadline))) { return",
              "if (false) { return",
              "aRevocationWaitsForTheWritesOfItsHost",
              "writes after its revocation"),
          bug(
              "revoke-local: a revocation does not wait for its own node",
              HOST,
              "!awaitUntil(deadline, this::isFree)",
              "false",
              "aRevocationWaitsForTheWritesOfItsHost",
              "writes after its revocation"),
          bug(
              "doubt: a sharer moves while its failed write can still reach a disk",
              HOST,
              "awaitWritesInDoubt();",
              "",
              "aRevocationWaitsForAFailedWriteThatItsServerStillHolds",
              "writes after its revocation"),
          bug(
              "doubt-exclusive: an exclusive client moves while its failed write can reach a disk",
              LOCK,
              "hasWritesInDoubt.getAsBoolean() &&",
              "false &&",
              "theNextClientWaitsForAFailedWriteThatItsServerStillHolds",
              EXCLUDED),
          bug(
              "delete: only the nodes that run a volume check its reservation",
              "node/daemon/volumes/VolumeUsers",
              "return hosts.isEmpty() ?",
              "return true ?",
              "aReservedVolumeThatRunsNowhereIsNotDeleted",
              "a reserved volume was deleted"),
          bug(
              "readmit: a revoked client is admitted again",
              GROUP,
              "if (cause.isPresent()) {",
              "if (false) {",
              "aRevokedHostIsEvictedAndCanAttachAfresh",
              "writes after its revocation"),
          bug(
              "late: a node executes the waiting write of a silent host",
              "node/daemon/sharing/Tenure",
              "ticker.read() - lastHeardNanos >= timeoutNanos",
              "false",
              "aWriteThatWaitsInANodeIsDroppedOnceItsHostHasBeenSilentForTheTimeout",
              "the late write"),
          bug(
              "unchecked: the NBD server does not check the admission before a write",
              "nbd/server/NbdTransmissionSession",
              "sharing == null ? commands.execute(request) : executeIfLive(request)",
              "commands.execute(request)",
              "HeldWritesTest#aWriteIsDroppedIfItsClientFallsSilentWhileItWaits",
              "the block after the late write"),
          bug(
              "paused: a host that was paused with its node resends its write",
              GROUP,
              "end(silence::isSilent, Cause.EXPIRED);",
              "",
              "aHostThatWasPausedWithItsNodeIsRefusedWhenItResumes",
              "the late write"),
          bug(
              "renew: the nodes expire a sharer that is active",
              GROUP,
              "update(current -> current.renew(clients, renewal));",
              "",
              "aSharerOutlastsAPauseThatIsShorterThanItsTimeout",
              REFUSED),
          bug(
              "cr: another node admits an exclusive client beside a sharer",
              LOCK,
              "sharers > 0 ? LockMode.CR : LockMode.NL",
              "LockMode.NL",
              "aConnectedSharerKeepsAnExclusiveClientOutOnEveryNode",
              EXCLUDED),
          bug(
              "own-exclusive: a sharer's node admits an exclusive client",
              LOCK,
              "sharers == 0 &&",
              "",
              "aConnectedSharerKeepsAnExclusiveClientOutOnEveryNode",
              EXCLUDED),
          bug(
              "own-sharer: an exclusive client's node admits a sharer",
              LOCK,
              "if (contentionCallback.isPresent() || retained) {",
              "if (false) {",
              "aConnectedExclusiveClientKeepsASharerOutOnEveryNode",
              EXCLUDED),
          bug(
              "grace: a sharer displaces a host that is reconnecting",
              GROUP,
              "checkMayBegin(client, claim);",
              "",
              "aDisconnectedExclusiveClientHasItsGracePeriodAndIsRefusedAfterSharing",
              REFUSED),
          bug(
              "claim: an exclusive client returns after hosts have shared the array",
              GROUP,
              "return claim.next(group);",
              "return claim;",
              "aDisconnectedExclusiveClientHasItsGracePeriodAndIsRefusedAfterSharing",
              EXCLUDED),
          bug(
              "number: a reconnection does not restart the grace period",
              GROUP,
              "return claim.next(group);",
              "return begins ? claim.next(group) : claim;",
              "everyReconnectionOfASharerRestartsTheGracePeriod",
              REFUSED),
          bug(
              "group: a sharer returns after an exclusive client",
              GROUP,
              "Client.newGroup(env.random())",
              "Client.newGroup(Env.seeded(1))",
              "aSharerIsRefusedAfterAnExclusiveClientEvenIfSharingHasBegunAgain",
              EXCLUDED),
          bug(
              "release: any sharer that detaches releases the array",
              GROUP,
              "return record.sharers().isEmpty() && isHeldBy",
              "return isHeldBy",
              "onlyTheLastSharerReleasesTheArray",
              REFUSED),
          bug(
              "unattached-mode: another node admits an attachment beside an unattached writer",
              LOCK,
              "LockRequest.to(LockMode.PR)",
              "LockRequest.to(LockMode.NL)",
              "anUnattachedClientKeepsAttachmentsOutFromItsFirstWriteUntilItDisconnects",
              UNDER_ATTACHMENT),
          bug(
              "unattached-claim: an unattached client writes while an attachment is disconnected",
              LOCK,
              "return claim.hasActiveHolder() || Timed",
              "return Timed",
              "anUnattachedClientCannotWriteWhileAnAttachmentReconnects",
              UNDER_ATTACHMENT),
          bug(
              "unattached-idle: an unattached client that has not written blocks an attachment",
              LOCK,
              "blocksAttachment = true;",
              "",
              "anUnattachedClientCannotWriteWhileAnAttachmentReconnects",
              "it takes too long"),
          bug(
              "unattached-doubt: a host attaches while a failed write of an unattached client can reach a disk",
              LOCK,
              "unattachedWriters == 0 && !isInDoubt()",
              "unattachedWriters == 0",
              "anAttachmentWaitsForTheFailedWriteOfAnUnattachedClient",
              UNDER_ATTACHMENT),
          bug(
              "queue: a sharer waits behind an exclusive client",
              LOCK,
              "lastRequest = lock.convert(LockMode.PW);",
              "lastRequest = lock.convert(LockRequest.to(LockMode.PW).behindOthers());",
              "aWaitingExclusiveClientDoesNotDelaySharers",
              "it takes too long"));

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

package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.arrays.PeerAddedDiskLocator;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;

/**
 * The part of {@code replace --remove} that follows the start of the rebuild. The command stores no
 * state: the members show how far an interrupted command had come.
 *
 * <p>Threading: any thread.
 */
record ReplacementFinisher(PeerAddedDiskLocator disks, Env env) {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  /** How long the maintainer of a volume gets to remove a replaced member. */
  private static final Duration MAINTAINER_TIMEOUT = Duration.ofMinutes(1);

  /** Returns whether a request repeats a replacement that is in progress or complete. */
  boolean isResumed(RunningArray array, NodeRequest.Replace request) {
    Optional<MemberStatus> fresh =
        member(array, request.with()).filter(member -> member.state().receives());
    if (!request.resume() || fresh.isEmpty()) {
      return false;
    }
    return member(array, request.disk())
        .map(old ->
            old.state() instanceof MemberState.Faulty
                || (old.state().receives()
                    && old.role() == fresh.get().role()
                    && !old.disk().equals(request.with())
                    && fresh.get().state() instanceof MemberState.Recovering recovering
                    && recovering.replacement()))
        .orElseGet(() -> hadRole(array, request.disk(), fresh.get().role()));
  }

  /** Tells a repeated command from one with swapped or mistyped disks, which must not succeed. */
  private boolean hadRole(RunningArray array, String disk, int role) {
    try (BlockDevice device = disks.openReadOnly(disk)) {
      return DiskOpener.readSuperblock(device)
          .filter(own ->
              own.setUuid().equals(array.uuid())
                  && own.role() == role
                  && array.status().members().stream()
                      .noneMatch(member -> member.deviceUuid().equals(own.deviceUuid())))
          .isPresent();
    } catch (IOException _) {
      return false;
    }
  }

  private static Optional<MemberStatus> member(RunningArray array, String disk) {
    return array.status().members().stream().filter(one -> one.disk().equals(disk)).findFirst();
  }

  /** Removes the old disk after the rebuild has ended. */
  void finish(
      RunningArray array, NodeRequest.FinishReplace request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    if (!array.isVolume()) {
      array.applyChange(() -> array.members().removeReplaced(request.disk(), request.with()));
      return;
    }
    // A volume would treat a removal by this command as an operator's wish to keep the file.
    checkVolume(array, request);
    long deadline = env.millis() + MAINTAINER_TIMEOUT.toMillis();
    while (array.hasDisk(request.disk())) {
      if (env.millis() >= deadline) {
        throw ArrayException.failed(
            "%s holds all data, but %s has not been removed automatically yet; mirrorctl status shows what to do"
                .formatted(request.with(), request.disk()));
      }
      listener.heartbeat();
      env.sleep(POLL_INTERVAL);
    }
  }

  private static void checkVolume(RunningArray array, NodeRequest.FinishReplace request)
      throws IOException {
    try {
      array.members().dryRun().removeReplaced(request.disk(), request.with());
    } catch (ArrayException e) {
      if (e.reason() != ArrayException.Reason.PROTECTED) {
        throw e;
      }
      throw ArrayException.refused(
          "the file %s is kept, because the volume has bad blocks, read errors or findings, so that file may hold the only good copy of some data; run mirrorctl check %s --mend, and follow its advice. The file is then deleted automatically, and mirrorctl status lists it until then"
              .formatted(request.disk(), array.name()));
    }
  }

  /** Describes what {@link #finish} would do. */
  String dryRun(RunningArray array, NodeRequest.FinishReplace request) throws IOException {
    if (member(array, request.with())
        .filter(member -> member.state() instanceof MemberState.InSync)
        .isEmpty()) {
      return "%s would then be removed without being erased, unless it may hold the only good copy of some data"
          .formatted(request.disk());
    }
    array.members().dryRun().removeReplaced(request.disk(), request.with());
    return (array.hasDisk(request.disk())
            ? "%s would be removed from the array and closed"
            : "%s has already been removed")
        .formatted(request.disk());
  }
}

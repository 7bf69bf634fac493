package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.Mismatch;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.arrays.SlotOwnerLookup;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.events.EventFeed;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.OptionalLong;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * The handler for requests that wait until a resync, rebuild or check has finished. It reports
 * progress during the wait.
 *
 * <p>Threading: any thread.
 */
record SyncWaitRequestHandler(
    RunningArrayRegistry arrays, SlotOwnerLookup slots, EventFeed events, Env env) {
  /** The interval at which the node reports progress to the client and checks for completion. */
  private static final long POLL_INTERVAL_MILLIS = 200;

  /** Compares all members. The check is cancelled if the request ends early. */
  ScrubResult scrub(NodeRequest.Scrub request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    RunningArray array = arrays.find(request.array());
    Scrubbing.Correction correction =
        request.mend() ? new Scrubbing.Correction.Mend() : new Scrubbing.Correction.Off();
    return awaitScrub(array, array.sync().scrub(correction), correction, listener);
  }

  /** Waits for a check or repair, and cancels it if the client disconnects. */
  ScrubResult awaitScrub(
      RunningArray array,
      CompletableFuture<ScrubReport> result,
      Scrubbing.Correction correction,
      ControlServer.Listener listener)
      throws IOException, InterruptedException {
    return result(awaitReport(array, result, listener), correction);
  }

  /** Works like {@link #awaitScrub}, but returns the engine's report. */
  ScrubReport awaitReport(
      RunningArray array, CompletableFuture<ScrubReport> result, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    try {
      return pollReport(array, result, listener);
    } finally {
      if (!result.isDone()) {
        array.sync().cancelScrub();
      }
    }
  }

  private ScrubReport pollReport(
      RunningArray array, CompletableFuture<ScrubReport> result, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    while (true) {
      try {
        return result.get(POLL_INTERVAL_MILLIS, TimeUnit.MILLISECONDS);
      } catch (TimeoutException _) {
        reportProgress(array, listener);
      } catch (ExecutionException e) {
        if (e.getCause() instanceof ArrayException refusal) {
          throw refusal;
        }
        throw new IOException(e.getCause().getMessage(), e.getCause());
      }
    }
  }

  private void reportProgress(RunningArray array, ControlServer.Listener listener)
      throws IOException {
    var state = slots.syncState(array);
    if (state.isPresent()) {
      listener.progress(state.get());
    } else {
      listener.heartbeat();
    }
  }

  /** Waits, without a timeout, until nothing remains to be copied. */
  void awaitIdle(String array, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    var request = new NodeRequest.Wait(array, NodeRequest.Wait.Until.IDLE, OptionalLong.empty());
    RunningArray _ = await(request, listener);
  }

  /** Waits until the array has reached the requested state, and returns the array. */
  RunningArray await(NodeRequest.Wait request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    RunningArray array = arrays.find(request.array());
    long deadline =
        request.timeoutMillis().isPresent()
            ? env.millis() + request.timeoutMillis().getAsLong()
            : Long.MAX_VALUE;
    try (EventFeed.Subscription changes = events.subscribe()) {
      var missingDisk = new MissingDiskWait(array, env);
      while (!hasReachedStably(array, request.until())) {
        boolean lacksDisk =
            request.until() != NodeRequest.Wait.Until.IDLE
                && isIdle(array)
                && array.status().degraded();
        if (lacksDisk) {
          missingDisk.check(request.timeoutMillis().isPresent());
        } else {
          missingDisk.restart();
        }
        long remainingMillis = deadline - env.millis();
        if (remainingMillis <= 0) {
          throw new IOException(
              "%s is not %s after %d ms%s"
                  .formatted(
                      array.name(),
                      switch (request.until()) {
                        case IDLE -> "idle";
                        case IN_SYNC -> "in sync";
                        case CHECKSUMS -> "covered by checksums";
                      },
                      request.timeoutMillis().orElse(0),
                      lacksDisk ? ", because a disk is still missing; see mirrorctl status" : ""));
        }
        reportProgress(array, listener);
        changes.next(Math.min(POLL_INTERVAL_MILLIS, remainingMillis));
      }
    }
    return array;
  }

  /**
   * Returns whether the array has reached the requested state and stays in that state. If other
   * nodes are using the array, the state is checked a second time after a pause. The second check
   * is needed because the resync after a node's death does not start immediately.
   */
  private boolean hasReachedStably(RunningArray array, NodeRequest.Wait.Until until)
      throws IOException, InterruptedException {
    if (!hasReached(array, until)) {
      return false;
    }
    if (array.shared().filter(ClusterArray::isInUseElsewhere).isEmpty()) {
      return true;
    }
    env.sleep(Duration.ofMillis(POLL_INTERVAL_MILLIS));
    return hasReached(array, until);
  }

  private boolean hasReached(RunningArray array, NodeRequest.Wait.Until until) throws IOException {
    if (arrays.find(array.name()) != array) {
      throw ArrayException.failed(array.name() + " was stopped during the wait");
    }
    boolean idle = isIdle(array);
    ArrayStatus status = array.status();
    if (until == NodeRequest.Wait.Until.IDLE || !idle) {
      return idle;
    }
    if (until == NodeRequest.Wait.Until.CHECKSUMS && hasCompleteChecksums(array, status)) {
      return true;
    }
    return !status.degraded() && until == NodeRequest.Wait.Until.IN_SYNC;
  }

  private boolean isIdle(RunningArray array) throws IOException {
    return array.sync().isSettled() && slots.areOthersIdle(array);
  }

  private static boolean hasCompleteChecksums(RunningArray array, ArrayStatus status)
      throws ArrayException {
    Checksums checksums = array.mirror().checksums();
    if (!checksums.isEnabled()) {
      throw ArrayException.failed(
          "%1$s has no checksums; to add them, run mirrorctl grow %1$s --checksums on"
              .formatted(array.name()));
    }
    boolean covered = checksums.work().isComplete();
    if (!covered && status.readOnly()) {
      throw ArrayException.failed(
          array.name()
              + " was assembled read-only, so checksums cannot be computed; stop it"
              + " and assemble it without --readonly");
    }
    return covered;
  }

  static ScrubResult result(ScrubReport report, Scrubbing.Correction correction) {
    long proven = report.provenSectors() * SectorRange.SECTOR_BYTES;
    boolean repairs =
        correction instanceof Scrubbing.Correction.Mend
            || correction instanceof Scrubbing.Correction.Repair;
    return new ScrubResult(
        report.action(),
        report.complete(),
        report.checkedSectors() * SectorRange.SECTOR_BYTES,
        report.mismatchSectors() * SectorRange.SECTOR_BYTES,
        report.mismatches().stream().map(SyncWaitRequestHandler::range).toList(),
        report.checksumErrorSectors() * SectorRange.SECTOR_BYTES,
        proven,
        repairs ? proven : 0);
  }

  private static ScrubResult.Range range(Mismatch mismatch) {
    return new ScrubResult.Range(
        mismatch.range().start(),
        mismatch.range().end() - 1,
        mismatch.groups().stream().map(List::<String>copyOf).toList(),
        mismatch.wrong());
  }
}

package io.mirrorctl.cluster.simulation;

import static io.mirrorctl.cluster.simulation.PlantedBugs.bug;

import io.mirrorctl.planted.PlantedBug;
import java.util.List;

/** Planted bugs in requests that are started as a batch, without a thread for each. */
final class PlantedStartBugs {
  private PlantedStartBugs() {}

  static final List<PlantedBug> ALL =
      List.of(
          bug(
                  "first",
                  "an asynchronous write completes as soon as one member has completed it",
                  "core/array/internal/member/ParallelMemberIo",
                  "new ResultCollector(legs.size(), onComplete);",
                  "new ResultCollector(1, onComplete);")
              .with(
                  "core/array/internal/member/ParallelMemberIo",
                  "if (--remaining > 0) {",
                  "if (--remaining != 0) {"),
          bug(
              "account",
              "an asynchronous write is marked complete in the bitmap when it begins",
              "core/array/internal/io/AsyncArrayIoPath",
              "if (!started) { tracked.end(true); }",
              "tracked.end(true);"),
          bug(
                  "repeat",
                  "an asynchronous write releases its range lock before it is retried",
                  "core/array/internal/io/MirroredWriteOperation",
                  "void onFailure(IOException cause);",
                  "void onFailure(IOException cause); default void repeated() {}")
              .with(
                  "core/array/internal/io/MirroredWriteOperation",
                  "} else { env.ioWhenPossible(() -> {",
                  "} else { callback.repeated(); env.ioWhenPossible(() -> {")
              .with(
                  "core/array/internal/io/AsyncArrayIoPath",
                  "@Override public void onSuccess() { try { tracked.complete(); } finally { rangeHold.close();",
                  """
                  private boolean free;
                  private void free() { if (!free) { free = true; rangeHold.close(); } }
                  @Override public void repeated() { free(); }
                  @Override public void onSuccess() { try { tracked.complete(); } finally { free();
                  """)
              .with(
                  "core/array/internal/io/AsyncArrayIoPath",
                  "tracked.fail(cause); rangeHold.close();",
                  "tracked.fail(cause); free();"),
          bug(
              "submission",
              "the lease is not checked when a batch is submitted",
              "core/block/LeasedDevice",
              "begun = lease.isValid() && super.mayBegin();",
              "begun = super.mayBegin();"),
          bug(
              "completion",
              "the lease is not checked when an asynchronous request completes",
              "core/block/LeasedDevice",
              "!begun || lease.isValid() ? outcome : new Transfer.Deferred(() -> awaitLease(outcome))",
              "outcome"),
          bug(
                  "buffer",
                  "a buffer is reused while its request is in flight",
                  "core/array/internal/member/AbandonableDevice",
                  "request.start(batch)) { return true;",
                  "request.start(batch)) { request.releaseEarly(); return true;")
              .with(
                  "core/array/internal/member/DiskRequest",
                  "private @Nullable Throwable finish() {",
                  """
                  private boolean isReleased;
                  void releaseEarly() { release(); isReleased = true; }
                  private @Nullable Throwable finish() {
                  """)
              .with(
                  "core/array/internal/member/DiskRequest",
                  "if (!abandoned) { release(); }",
                  "if (!abandoned && !isReleased) { release(); }")
              // The bug damages the pool, so it needs a copy of its own.
              .with("core/block/AlignedBuffers", "SHARED =", "SHARED ="),
          bug(
                  "batch",
                  "the member set can change while a batched write is pending",
                  "core/array/internal/io/MirroredWriteOperation",
                  "} finally { if (!started) { exit(); } } return started;",
                  "} finally { exit(); } return started;")
              .with(
                  "core/array/internal/io/MirroredWriteOperation",
                  "if (failures.isEmpty() && canAcknowledgeDirectly()) { exit(); callback.onSuccess();",
                  "if (failures.isEmpty()) { callback.onSuccess();")
              .with(
                  "core/array/internal/io/MirroredWriteOperation",
                  "retryUntilDone(evaluateAttempt(targets, failures));",
                  "enter(); retryUntilDone(evaluateAttempt(targets, failures));"),
          bug(
              "raced",
              "an asynchronous read does not check whether its data may be rolled back",
              "core/array/internal/io/AsyncArrayIoPath",
              "failure == null && !mayBeRolledBack();",
              "failure == null;"),
          bug(
                  "order",
                  "an asynchronous request releases its coherent range when it begins",
                  "cluster/ClusterArrayDevice",
                  "if (!started) { exit.ifPresent(Runnable::run); endRequest(); }",
                  "exit.ifPresent(Runnable::run); if (!started) { endRequest(); }")
              .with("cluster/ClusterArrayDevice", "exit.run(); endRequest();", "endRequest();"),
          bug(
                  "unmarked",
                  "an asynchronous write starts before its bit is durable",
                  "core/bitmap/ChunkWriteTracker",
                  "if (slot.isIdle() || !slot.bits().areStable(first, last)) { return false; }",
                  "if (slot.isIdle()) { return false; }")
              .with(
                  "core/bitmap/ChunkWriteTracker",
                  "counted && slot.bits().areStable(first, last);",
                  "counted;"),
          bug(
              "hasty",
              "the first write to a chunk is sent concurrently with its bitmap update",
              "core/bitmap/BitmapWaitQueue",
              "waiting.add(new WaitingWrite(durable, write));",
              "ready.add(write::onMarked);"));
}

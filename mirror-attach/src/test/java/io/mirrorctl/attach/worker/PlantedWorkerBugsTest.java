package io.mirrorctl.attach.worker;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Plants bugs that each remove one rule that lets an attached device survive the loss of its worker
 * and its node.
 */
@PlantsBugs
class PlantedWorkerBugsTest {
  private static final String KILLS =
      "WorkerKillTest#everyRequestIsAnsweredOnceAndNoWriteIsLostOrReverted";

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            bug(
                "worker-forgets: a new worker drops acknowledged writes",
                "RequestForwarder",
                "case ACKNOWLEDGED -> changes.add(request);",
                "case ACKNOWLEDGED -> {}"),
            "RequestForwarderTest#acknowledgedWritesSurviveTheWorkerAndTheNode",
            "to contain exactly"),
        Arguments.of(
            bug(
                "worker-retirement: the newest change is retired first",
                "UnflushedWriteQueue",
                "change : covered)",
                "change : covered.reversed())"),
            KILLS,
            "but was"),
        Arguments.of(
            bug(
                "worker-order: overlapping changes are sent together",
                "RequestForwarder",
                "!changes.tryStart(request)",
                "false"),
            KILLS,
            "but was"),
        Arguments.of(
            bug(
                "worker-early-flush: a flush overtakes the replay",
                "FlushCoordinator",
                "changes.isReplaying()",
                "false"),
            "RequestForwarderTest#aBrieflyRefusedReplayCausesNoError",
            "to start with"),
        Arguments.of(
            bug(
                "worker-refused: a refused write keeps superseded data",
                "UnflushedWriteQueue",
                "log.copyOverlap(newer, older);",
                ""),
            "RequestForwarderTest#aRefusedWriteNeverReplacesNewerData",
            "to contain exactly"),
        Arguments.of(
            bug(
                "worker-stale-read: a read misses a replayed write",
                "RequestForwarder",
                "request.generation != changes.generation()",
                "false"),
            "RequestForwarderTest#aReadThatOvertookAReplayIsRepeated",
            "to contain exactly"),
        Arguments.of(
            bug(
                "worker-partial-reply: another reply interrupts a partial one",
                "KernelReplyQueue",
                "kernel.isReplyStarted(request)",
                "false"),
            KILLS,
            "the magic number"),
        Arguments.of(
            bug(
                "worker-stall-count: outages count against a write",
                "StallPolicy",
                "stalled.stream().anyMatch(KernelRequest::modifiesData)",
                "false"),
            "RequestForwarderTest#aWriteWaitsThroughAnyNumberOfOutages",
            "to be true"),
        Arguments.of(
            bug(
                "worker-timeout: a slow request never gets its answer",
                "StallPolicy",
                "request.timeouts++",
                "request.timeouts += 0"),
            "RequestForwarderTest#aSlowRequestGetsTimeForItsAnswer",
            "the request is answered"),
        Arguments.of(
            bug(
                "worker-flush-count: flush errors of separate outages add up",
                "FlushCoordinator",
                "replayReason == null && !timedOut",
                "false"),
            "RequestForwarderTest#flushErrorsOfSeparateOutagesDoNotAddUp",
            "to be true"),
        Arguments.of(
            bug(
                "worker-refusal-time: an outage counts as a refusal",
                "RequestForwarder",
                "request.firstRefusalMillis = KernelRequest.NEVER",
                "{}"),
            "RequestForwarderTest#anOutageDoesNotUseUpTheRetriesOfARefusedReplay",
            "to be true"),
        Arguments.of(
            bug(
                "worker-unconfirmed: a displaced host reads from its log",
                "RequestForwarder",
                "nowMillis >= confirmedUntilMillis",
                "false"),
            "RequestForwarderTest#theLogAloneAnswersReadsOnlyShortlyAfterAReplyFromTheNode",
            "to be false"),
        Arguments.of(
            bug(
                "worker-fua-unflushed: a write with FUA ignores older unflushed writes",
                    "UnflushedWriteQueue",
                "appliedPages == 0 && !overlapsOlderChange(write)", "true"),
            "WorkerKillTest#noSyncedWriteIsLostOrReverted",
            "but was"),
        Arguments.of(
            bug(
                "worker-fua-overlap: a write with FUA overlaps a refused write",
                    "UnflushedWriteQueue",
                "!overlapsOlderChange(write)", "true"),
            "SyncedWriteTest#aRefusedWriteDoesNotUndoASyncedWrite",
            "to start with"),
        Arguments.of(
            bug(
                "worker-fua-flag: a write is retired although it had no FUA flag",
                    "RequestForwarder",
                "length), request.durable", "length), false"),
            "WorkerKillTest#noSyncedWriteIsLostOrReverted",
            "but was"),
        Arguments.of(
            bug(
                "worker-capacity: a new worker does not learn that the log has grown", "RequestLog",
                "memory.putInt(CAPACITY, pages);", ""),
            "ElasticRequestLogTest#aNewWorkerFindsTheWritesOfAGrownLog",
            "to contain only"),
        Arguments.of(
            bug(
                "worker-shrink-unflushed: the log frees unflushed writes", "RequestLogResizer",
                "log.fitsInto(target)", "true"),
            "ElasticRequestLogTest#unflushedWritesKeepTheirMemory",
            "to contain only"),
        Arguments.of(
            bug(
                "worker-shrink-receiving: the log frees a partly received request",
                    "RequestForwarder",
                "|| !kernel.isReceiveStarted(incoming)", "|| true"),
            "ElasticRequestLogTest#aPartlyReceivedWriteKeepsItsMemory",
            "stream is corrupt"));
  }

  private static PlantedBug bug(String name, String file, String right, String wrong) {
    return PlantedBug.of(name, "attach/worker/" + file, right, wrong);
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("attach.worker." + test, symptom);
  }
}

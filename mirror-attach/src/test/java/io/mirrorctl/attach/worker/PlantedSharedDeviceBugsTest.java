package io.mirrorctl.attach.worker;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each let a shared attachment overwrite the newer data of another host. */
@PlantsBugs
class PlantedSharedDeviceBugsTest {
  private static final String OVERWRITTEN = "the other host's data";

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            bug(
                "sharer-replay: an acknowledged write stays in the log and is replayed",
                "RequestForwarder",
                "? request.modifiesData()",
                "? false"),
            "anAcknowledgedChangeIsNeverReplayed",
            OVERWRITTEN),
        Arguments.of(
            bug(
                "sharer-reply-first: the kernel gets its reply before the write is marked as finished",
                "KernelReplyQueue",
                "request.errno = success ? 0 : LibcFunction.EIO;",
                "request.errno = success ? 0 : LibcFunction.EIO;"
                    + " if (request.modifiesData()) { unsent.add(request); return; }"),
            "hostsTakeTurnsWhileTheirWorkersAreKilledAtEveryStep",
            "turn "),
        Arguments.of(
            bug(
                "sharer-no-contact: a host that was cut off continues to write",
                "IoDeadline",
                "now - log.contactMillis() >= timeoutMillis",
                "false"),
            "aDeviceWithoutContactIsRevokedEvenIfItIsIdle",
            OVERWRITTEN),
        Arguments.of(
            bug(
                "sharer-late-write: a write is sent after the I/O timeout",
                "IoDeadline",
                "now - oldestChange.queuedMillis >= timeoutMillis",
                "false"),
            "theAgeOfAWriteSurvivesTheWorker",
            OVERWRITTEN),
        Arguments.of(
            bug(
                "sharer-kernel-queue: the time in the kernel's queue does not count",
                "IoDeadline",
                "request.queuedMillis = log.queuedSinceMillis();",
                "request.queuedMillis = millis;"),
            "theTimeInTheKernelsQueueCounts",
            OVERWRITTEN));
  }

  private static PlantedBug bug(String name, String file, String right, String wrong) {
    return PlantedBug.of(name, "attach/worker/" + file, right, wrong);
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug, String test, String symptom) throws Exception {
    bug.assertFoundBy("attach.worker.SharedDeviceTest#" + test, symptom);
  }
}

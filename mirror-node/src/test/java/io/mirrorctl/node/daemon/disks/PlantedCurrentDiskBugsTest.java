package io.mirrorctl.node.daemon.disks;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Plants bugs that each remove one rule of invariant I17. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedCurrentDiskBugsTest {
  private static final String STORE = "node/daemon/disks/CurrentDiskRecordStore";

  static Stream<Arguments> bugs() {
    return Stream.of(
        Arguments.of(
            PlantedBug.of(
                "current-once: the record misses a failure",
                STORE,
                "if (file.isPresent()) { synchronized",
                "if (file.isPresent() && listed == null) { synchronized"),
            "aFailureIsRecordedBeforeTheNextWrite"),
        Arguments.of(
            PlantedBug.of(
                "current-kept: a record that cannot be replaced remains",
                STORE,
                "file.delete(); possible.clear();",
                "file.read();"),
            "aRecordThatCannotBeReplacedIsDeleted"),
        Arguments.of(
            PlantedBug.of(
                "current-release: the record survives an earlier release",
                STORE,
                "lastKnown.isMarked() ||",
                "true ||"),
            "aStateFileOfAnEarlierReleaseRevokesTheRecordForGood"),
        Arguments.of(
            PlantedBug.of(
                "current-backup: a restored record is trusted",
                "node/daemon/disks/CurrentDiskFile",
                "&& readStamp().equals(content.get().stamp())",
                ""),
            "aRecordFromABackupProvesNothing"),
        Arguments.of(
            PlantedBug.of(
                "current-alone: a disk that lists no other member always starts",
                "core/array/internal/assembly/StartRules",
                "return isSuperseded",
                "return false"),
            "aDiskThatDroppedTheOtherBeforeACrashIsRefusedOnceTheOtherHasRun"),
        Arguments.of(
            PlantedBug.of(
                "current-hidden: an inaccessible record counts as absent",
                "node/daemon/disks/CurrentDiskFile",
                "!Files.notExists(path())",
                "Files.exists(path())"),
            "anInaccessibleRecordPreventsOnlyADegradedStart"),
        Arguments.of(
            PlantedBug.of(
                "current-changed: a disk that was used elsewhere is trusted",
                "core/array/internal/assembly/StartRules",
                "!evidence.current().contains(found)",
                "false"),
            "aDiskThatAnotherProgramHasUsedIsRefused"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug, String test) throws Exception {
    bug.assertFoundBy("node.daemon.disks.CurrentDiskRecordStoreTest#" + test, "I17:");
  }
}

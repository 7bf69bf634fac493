package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.internal.integrity.PlantedChecksumBugsTest.BugCase;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Bugs that return damaged data or fail an intact read, each with the test that detects it. */
@PlantsBugs
@ExtendWith(SuppressLogging.class)
class PlantedDamagedReadBugsTest {
  static Stream<BugCase> bugs() {
    return Stream.of(
        new BugCase(
            PlantedBug.of(
                "V1a: part of a block is read without verification",
                "core/array/internal/integrity/ChecksumReadVerifier",
                "widened = span(widened, block);",
                ""),
            "DamagedBlocksTest#aSingleSectorIsVerified",
            "damaged read"),
        new BugCase(
            PlantedBug.of(
                "V1b: a sole writer verifies no read against its notes",
                "core/checksum/ChecksumTable",
                "updates == null ? base : updates.get((int) (block - start), base)",
                "updates == null ? base : NONE"),
            "SharedDamagedBlocksTest#aSoleWriterVerifiesItsNewDataOnTheLastCopy",
            "damaged read"),
        new BugCase(
            PlantedBug.of(
                "V2: a hint fails a read",
                "core/array/internal/integrity/ChecksumReadVerifier",
                "!damage.isDamaged(disputed) && subsystem.clusteredVerifier().askPeers(disputed, offset, data) && !damage.isDamaged(disputed)) { return BadBlockLog.EMPTY;",
                "true) { return BadBlockLog.of(disputed);"),
            "SharedDamagedBlocksTest#twoWritersShareTheLastCopyWithoutErrorsOrWindows",
            "intact read"),
        new BugCase(
            PlantedBug.of(
                "V3a: identical copies are accepted without another node's write",
                "core/array/internal/integrity/ClusteredReadVerifier",
                "common.copies() < 2 || !hasPeerWrites(table.area().pageOf(block))",
                "common.copies() < 2"),
            "SharedDamagedBlocksTest#identicalCopiesAreVerified",
            "damaged read"),
        new BugCase(
            PlantedBug.of(
                "V3b: the last copy is accepted beside another node's write",
                "core/array/internal/integrity/ClusteredReadVerifier",
                "common.copies() < 2 ||",
                ""),
            "SharedDamagedBlocksTest#twoWritersShareTheLastCopyWithoutErrorsOrWindows",
            "damaged read"),
        new BugCase(
            PlantedBug.of(
                "V4a: a window closes before its damage is saved",
                "core/array/internal/integrity/DamageLog",
                "compared(BadBlockLog.EMPTY, BadBlockLog.EMPTY, sectors, BadBlockLog.EMPTY); save();",
                "update(r -> r.withSectors(r.damaged().union(sectors), r.differing(), r.uncertain()));"),
            "SharedDamagedBlocksTest#damageOutlastsTheNodeThatFoundIt",
            "damaged read"),
        new BugCase(
            PlantedBug.of(
                "V4b: a node ignores the damage that a closed window has found",
                "core/array/internal/integrity/DamageLog",
                "recordClosed(before);",
                ""),
            "SharedDamagedBlocksTest#aPartialWriteHidesNoDamageFromAnyNode",
            "damaged read"),
        new BugCase(
            PlantedBug.of(
                "V5a: a damaged block without a checksum is readable",
                "core/array/internal/integrity/ChecksumVerifier",
                ".union(corruptionReporter.damage.damagedIn(blocks))",
                ""),
            "DamagedBlocksTest#damageOutlastsACrashThatVoidsItsChecksumAndARebuild",
            "damaged read"),
        new BugCase(
            PlantedBug.of(
                "V5b: a damaged block is reported as a hole",
                "core/array/internal/integrity/HoleVerifyingExtentReader",
                "if (damage.isDamaged(range))",
                "if (false)"),
            "DamagedBlocksTest#aDamagedBlockIsNoHole",
            "the extents"),
        new BugCase(
            PlantedBug.of(
                "V6: a write completes while other nodes still list its sectors",
                "core/array/internal/integrity/ChecksumIoInterceptor",
                "checksums.damage().saveRewritten(range);",
                ""),
            "SharedDamagedBlocksTest#aWriteThroughAnotherNodeEndsTheDamageEverywhere",
            "intact read"),
        new BugCase(
            PlantedBug.of(
                "V7: a partial write to a shared array verifies nothing",
                "core/array/internal/integrity/ClusteredReadVerifier",
                "return !values.isEmpty()",
                "return false"),
            "SharedDamagedBlocksTest#aPartialWriteHidesNoDamageFromAnyNode",
            "damaged read"),
        new BugCase(
            PlantedBug.of(
                "V8: a page loses its mark without being read back",
                "core/array/internal/integrity/ChecksumWriter",
                "retained = readBack(drafts);",
                "retained = drafts;"),
            "DamagedBlocksTest#aPageWriteThatADiskHasLostCausesNoErrorAfterTheOtherDiskIsGone",
            "intact read"),
        new BugCase(
            PlantedBug.of(
                "V9: damage that another program may have overwritten stays unreadable",
                "core/array/internal/integrity/ArrayChecksumManager",
                "damage.doubtDamage();",
                ""),
            "DamagedBlocksTest#damageBecomesUncertainAfterAnotherProgramHasUsedTheArray",
            "intact read"),
        new BugCase(
            PlantedBug.of(
                "V10: a listed block stays damaged although a copy matches",
                "core/array/internal/integrity/DamageLog",
                "r.damaged().without(intact)",
                "r.damaged()"),
            "DamagedBlocksTest#aRebuildFromADamagedLastCopyCompletesAndAReturningDiskHealsIt",
            "intact read"));
  }

  @ParameterizedTest
  @MethodSource("bugs")
  void eachBugIsDetectedByItsTest(BugCase bugCase) throws Exception {
    bugCase
        .bug()
        .assertFoundBy(
            "core.array.internal.integrity." + bugCase.test(), bugCase.expectedMessage());
  }
}

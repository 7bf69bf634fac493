package io.mirrorctl.nbd.server;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Verifies that a test fails when a rule by which a pool takes a snapshot is removed. */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedImageBugsTest {
  private static final String DEVICE = "core/pool/PreservingDevice";
  private static final String METADATA = "core/pool/PreservedMetadata";
  private static final String SLOT = "core.pool.ImageSlotTest#";
  private static final String CHECKSUMS = "core.pool.ImageChecksumsTest#";

  @Test
  void anUnpreservedAsynchronousWriteIsFound() throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("mkfs.xfs", "xfs_io");
    PlantedBug.of(
            "an asynchronous write does not wait for a snapshot to clone its range",
            DEVICE,
            "snapshot.mayChange(offset, buffer.remaining())",
            "true")
        .assertFoundBy(
            "core.pool.PoolImagesTest#anAsynchronousWriteStartsOnlyOnAPreservedPiece",
            "the early write");
  }

  @Test
  void aSnapshotThatSurvivesATimeoutIsFound() throws Exception {
    PlantedBug.of(
            "a write stops waiting for a snapshot without abandoning it",
            "core/pool/ImageBuilder",
            "!pieces.await(offset, length, MAX_DELAY)",
            "!pieces.await(offset, length, MAX_DELAY) && length < 0")
        .assertFoundBy(
            SLOT + "aWriteWaitsForAHungCloneOnlyFiveSeconds",
            "Expecting code to raise a throwable");
  }

  @Test
  void aWriteThatASnapshotFailsIsFound() throws Exception {
    PlantedBug.of(
            "an unfinished image makes a write fail for lack of space",
            DEVICE,
            "if (e.failure() != IoFailure.NO_SPACE) {",
            "if (e.failure() == IoFailure.NO_SPACE) {")
        .assertFoundBy(SLOT + "aFullPoolCostsTheImageAndNotTheWriteOfAnyMember", "injected");
  }

  @Test
  void aRewriteThatUndoesAWriteIsFound() throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("mkfs.xfs", "xfs_io");
    PlantedBug.of(
            "defragmentation overlooks a write that is in flight",
            "core/block/ChangeWatch",
            "inFlight.forEach(this::exclude);",
            "")
        .assertFoundBy(
            "core.pool.DefragmenterTest#changesDuringTheCopyAreKept", "the changed blocks");
  }

  @Test
  void aCloneOfAChangedPieceIsFound() throws Exception {
    PlantedBug.of(
            "a large clone includes a piece that has changed",
            "core/pool/PieceScheduler",
            "first < 0 ? end - piece : first",
            "end - piece")
        .assertFoundBy(
            SLOT + "aLargeCloneEndsBeforeAPieceThatMayHaveChanged", "the first wrong byte");
  }

  @Test
  void anIgnoredBitmapIsFound() throws Exception {
    PlantedBug.of(
            "a manifest takes over the checksums of a dirty chunk",
            METADATA,
            "addBits(metadata.readSlot(scratch, slot));",
            "addBits(metadata.readSlot(scratch, 0));")
        .assertFoundBy(CHECKSUMS + "aBitInAnySlotInvalidatesItsChunk", "mismatching blocks");
  }

  @Test
  void aManifestThatHidesCorruptionIsFound() throws Exception {
    PlantedBug.of(
            "a manifest computes checksums although valid ones are stored",
            METADATA,
            "if (marked.get(page)) {",
            "if (page >= 0) {")
        .assertFoundBy(CHECKSUMS + "aMarkInAnySlotInvalidatesItsPage", "mismatching blocks");
  }

  @Test
  void aLostPageOfAManifestIsFound() throws Exception {
    PlantedBug.of(
            "the pages of a manifest are not verified",
            "core/pool/Manifest",
            "ManifestLayout.entryFor(page) != expected",
            "false")
        .assertFoundBy(
            "core.pool.ManifestTest#aLostPageNeverReadsAsZeroes",
            "Expecting code to raise a throwable");
  }
}

package io.mirrorctl.nbd.server;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Verifies that a test fails when a safety rule of pools is removed. */
@ExtendWith(SuppressLogging.class)
@PlantsBugs
class PlantedPoolBugsTest {
  private static final String POOL = "core/pool/DirectoryPool";
  private static final String LOCAL = "core.pool.DirectoryPoolTest#";
  private static final String SERVED = "nbd.server.ServedPoolTest#";
  private static final String NOT_REFUSED = "Expecting code to raise a throwable";

  @Test
  void anOpenThatCreatesIsFound() throws Exception {
    PlantedBug.of(
            "opening a missing member creates it",
            POOL,
            "if (!exists(directory, file)) { throw noSuchFile(file); }",
            "if (!exists(directory, file)) { create(file, MemberFileSize.sparse(4096)); }")
        .assertFoundBy(LOCAL + "onlyCreateCreatesAFile", NOT_REFUSED);
  }

  @Test
  void anEmptyMountPointIsFound() throws Exception {
    PlantedBug.of(
            "a directory without a marker counts as an empty pool",
            POOL,
            "if (found.isEmpty()) {",
            "if (found.isEmpty()) { return new PoolMarker(uuid, Optional.empty(), 1, false); }"
                + " if (found.isEmpty()) {")
        .assertFoundBy(LOCAL + "anUnavailablePoolNeverAppearsEmpty", NOT_REFUSED);
  }

  @Test
  void aSwappedPoolIsFound() throws Exception {
    PlantedBug.of(
            "the marker of another pool is accepted", POOL, "!marker.uuid().equals(uuid)", "false")
        .assertFoundBy(LOCAL + "anotherPoolAtThePathIsNotUsed", NOT_REFUSED);
  }

  @Test
  void theRemovalOfAnOpenFileIsFound() throws Exception {
    PlantedBug.of("a pool removes an open file", POOL, "file.excludeAll(env);", "file.flush();")
        .assertFoundBy(LOCAL + "anOpenFileIsNeitherRemovedNorRenamed", NOT_REFUSED);
  }

  @Test
  void aChangeByAFencedNodeIsFound() throws Exception {
    PlantedBug.of(
            "a pool executes the operations of a fenced node",
            "nbd/server/ServedPool",
            "checked.mount().fences().isFenced(node)",
            "false")
        .with(
            "nbd/server/ServedPool",
            "throw new PoolException(Reason.INVALID, String.valueOf(e.getMessage()), e);",
            "")
        .assertFoundBy(SERVED + "aNewIncarnationFencesTheEarlierOne", NOT_REFUSED);
  }

  @Test
  void aLateRemovalIsFound() throws Exception {
    PlantedBug.of("a pool removes a file long after its check", POOL, "ticket.isPresent()", "false")
        .assertFoundBy(LOCAL + "aRemovalIsRefusedAfterAPause", NOT_REFUSED);
  }

  @Test
  void aWriterOfAnotherClusterIsFound() throws Exception {
    PlantedBug.of(
            "a node of another cluster opens a pool's file for writing",
            "nbd/server/DiskFencingEnforcer",
            "!owner.equals(Optional.of(identity.cluster()))",
            "false")
        .assertFoundBy(SERVED + "onlyTheOwningClusterChangesAnything", NOT_REFUSED);
  }
}

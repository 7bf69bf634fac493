package io.mirrorctl.core.copy;

import static io.mirrorctl.core.copy.ReflinkedHistory.BLOCK;
import static io.mirrorctl.core.pool.ImageRig.random;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.copy.ReflinkedHistory.Taken;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Tests the check of snapshots on XFS. */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class SnapshotVerifierTest {
  @TempDir Path root;
  private ReflinkedHistory history;

  @BeforeEach
  void start() throws IOException {
    history = new ReflinkedHistory(root);
    history.write(0, random(1, 512 * BLOCK));
  }

  @AfterEach
  void stop() throws IOException {
    if (history != null) {
      history.close();
    }
  }

  private SnapshotVerifier.Verdict assertFaults(
      SnapshotVerifier verifier, Taken snapshot, String... pools) throws IOException {
    SnapshotReader reader = history.open(snapshot);
    SnapshotVerifier.Verdict verdict = verifier.verify(reader, _ -> {});
    assertThat(reader.faults().stream().map(CopyFault::location))
        .as("damaged copies")
        .containsExactly(pools);
    assertThat(reader.readableCopies()).filteredOn(SnapshotCopy::isDamaged).hasSize(pools.length);
    return verdict;
  }

  @Test
  void sharedBlocksAreReadOnceButTheirDamageCountsForEverySnapshot() throws IOException {
    try (var verifier = new SnapshotVerifier()) {
      assertThat(assertFaults(verifier, history.snapshot()).checkedBytes()).isEqualTo(512L * BLOCK);
      history.write(9, random(2, BLOCK));
      assertThat(assertFaults(verifier, history.snapshot()).checkedBytes())
          .isBetween(1L, 64L * BLOCK);
      history.writeOnlyTo(List.of(0), 300, random(3, BLOCK));
      assertThat(assertFaults(verifier, history.snapshot(), "p1").readable()).isTrue();
      assertThat(assertFaults(verifier, history.snapshot(), "p1").readable()).isTrue();
      history.writeOnlyTo(List.of(), 300, random(4, BLOCK));
      assertThat(assertFaults(verifier, history.snapshot(), "p0", "p1").readable()).isFalse();
      history.write(300, random(5, BLOCK));
      assertThat(assertFaults(verifier, history.snapshot()).readable()).isTrue();
    }
  }

  @Test
  void damageOutsideTheChangesIsFound() throws IOException {
    try (var verifier = new SnapshotVerifier()) {
      var _ = assertFaults(verifier, history.snapshot());
      Taken badManifest = history.snapshot();
      ReflinkedHistory.overwrite(
          history.file(1, badManifest.id().manifestFileName()), 3, new byte[BLOCK]);
      var _ = assertFaults(verifier, badManifest, "p1");

      Taken truncated = history.snapshot();
      HostCommands.run(
          "truncate", "-s", "4M", history.file(1, truncated.id().imageFileName()).toString());
      var _ = assertFaults(verifier, truncated, "p1");

      history.members = List.of(0, 2);
      history.rebuild(2);
      Taken filledHole = history.snapshot();
      ReflinkedHistory.overwrite(
          history.file(2, filledHole.id().imageFileName()), 1800, new byte[] {1});
      var _ = assertFaults(verifier, filledHole, "p2");
    }
  }
}

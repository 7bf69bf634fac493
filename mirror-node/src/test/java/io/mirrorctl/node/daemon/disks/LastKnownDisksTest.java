package io.mirrorctl.node.daemon.disks;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.MountedDirectory;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.node.daemon.disks.LastKnownDisks.ArrayDisks;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class LastKnownDisksTest {
  private static final UUID ARRAY = new UUID(1, 2);
  private static final UUID A = new UUID(3, 1);
  private static final UUID B = new UUID(3, 2);
  private static final Client FIRST = new Client(new UUID(4, 1), "h1");
  private static final Client SECOND = new Client(new UUID(4, 2), "h2");

  @TempDir private Path directory;

  private LastKnownDisks open() {
    return new LastKnownDisks(Optional.of(directory.resolve("nodes/n1.json")));
  }

  private static ArrayDisks heldBy(UUID... holders) {
    return new ArrayDisks(ARRAY, ImmutableList.of("/a", "/é"), ImmutableList.copyOf(holders));
  }

  private static boolean admits(LastKnownDisks disks, Client client) throws Exception {
    return ExclusiveClientAttachLock.processLocal(
            disks.claim(ARRAY), claim -> disks.persistClaim(ARRAY, claim))
        .acquire(client, false, Duration.ZERO, _ -> Optional.empty(), () -> {})
        .isEmpty();
  }

  @Test
  void theEvidenceAndTheClaimAreSavedOnAFullFileSystem() throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      LastKnownDisks disks = open();
      disks.record("vol", heldBy(A, B));

      mounted.fill();
      disks.record("vol", heldBy(A));
      mounted.fill();
      assertThat(admits(disks, FIRST)).isTrue();

      assertThat(open().of("vol")).contains(heldBy(A));
      assertThat(open().claim(ARRAY).holder()).isEqualTo(FIRST);
    }
  }

  @Test
  void aClaimThatCannotBeStoredAdmitsNoNewClient() throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      LastKnownDisks disks = open();
      disks.record("vol", heldBy(A, B));
      assertThat(admits(disks, FIRST)).isTrue();

      mounted.makeReadOnly();
      assertThat(admits(disks, SECOND)).isFalse();
      assertThat(disks.claim(ARRAY).holder()).isEqualTo(FIRST);
      assertThat(open().claim(ARRAY).holder()).isEqualTo(FIRST);
      assertThat(admits(disks, FIRST)).isTrue();

      mounted.makeWritable();
      assertThat(admits(disks, SECOND)).isTrue();
    }
  }

  @Test
  void evidenceThatCouldNotBeSavedIsSavedWhenItIsRecordedAgain() throws Exception {
    try (var mounted = MountedDirectory.small(directory)) {
      mounted.fill();
      LastKnownDisks disks = open();
      disks.record("vol", heldBy(A));
      assertThat(open().of("vol")).isEmpty();

      mounted.free();
      disks.record("vol", heldBy(A));
      assertThat(open().of("vol")).contains(heldBy(A));
    }
  }
}

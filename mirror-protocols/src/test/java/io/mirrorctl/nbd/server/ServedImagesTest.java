package io.mirrorctl.nbd.server;

import static io.mirrorctl.core.pool.ImageRig.MEMBER;
import static io.mirrorctl.core.pool.ImageRig.MIB;
import static io.mirrorctl.core.pool.ImageRig.MONDAY;
import static io.mirrorctl.core.pool.ImageRig.TIME;
import static io.mirrorctl.core.pool.ImageRig.TUESDAY;
import static io.mirrorctl.core.pool.ImageRig.random;
import static io.mirrorctl.core.pool.ImageRig.write;
import static io.mirrorctl.core.pool.PoolContract.assertRefused;
import static io.mirrorctl.nbd.PoolServerFixture.FIRST;
import static io.mirrorctl.nbd.PoolServerFixture.SECOND;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.ImageRig;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.core.pool.PoolImage;
import io.mirrorctl.core.pool.PoolImages;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.PoolServerFixture;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Tests snapshots in a served pool on XFS. */
@ExtendWith(SuppressLogging.class)
@Tag("slow")
class ServedImagesTest {
  private static final int SIZE = 16 * MIB;
  private static final byte[] OLD = random(1, SIZE);
  private static final DeviceAccess WRITE = new DeviceAccess.Exclusive();
  private static final MemberFileName CLONE = MEMBER.asTemporary();

  @TempDir Path root;
  private MountedImage disk;
  private Closeable idleness;
  private PoolServerFixture served;
  private Pool pool;
  private PoolImages images;
  private BlockDevice member;

  @BeforeEach
  void start() throws IOException {
    disk = MountedImage.create(root, "xfs", 512);
    idleness = ImageRig.idleness(disk.directory());
    served = new PoolServerFixture(disk.directory(), root.resolve("socket"));
    pool = served.as(FIRST);
    images = pool.images();
    ImageRig.create(pool, SIZE, MEMBER);
    member = pool.open(MEMBER, WRITE);
    write(member, MIB + SIZE, new byte[4096]); // Without the label, the checksums are computed.
    write(member, MIB, OLD);
    member.flush();
  }

  @AfterEach
  void stop() throws IOException {
    try (MountedImage _ = disk;
        Closeable _ = idleness;
        PoolServerFixture _ = served;
        BlockDevice _ = member) {
      // All are closed if they exist.
    }
  }

  @Test
  void aSnapshotCoversLaterConnectionsAndIsReadByAnyClient() throws Exception {
    images.prepare(MONDAY, MEMBER, SIZE, 512);
    assertThat(pool.status().images()).extracting(PoolImage::temporary).containsExactly(true);
    assertRefused(Reason.NO_SUCH_FILE, () -> images.openImage(MONDAY).close());
    assertThatIOException().isThrownBy(() -> connect(MONDAY.imageFileName() + ".tmp").close());
    images.activate(MONDAY, TIME);
    try (BlockDevice later = served.as(SECOND).open(MEMBER, WRITE)) {
      for (long piece = 16; piece > 0; piece--) {
        later.write(piece * MIB + 512L, ByteBuffer.allocate(512), WriteOption.ONLY_DURABLE);
        member.discard(piece * MIB + 8192L, 8192, WriteOption.NONE);
      }
    }
    var _ = ImageRig.awaitDigest(() -> images.progress(MONDAY));
    served.as(SECOND).images().finish(MONDAY);

    assertThat(served.anonymous().status().reflinks()).isTrue();
    String path = disk.directory().resolve(MONDAY.imageFileName()).toString();
    var listed =
        ImageRig.await(
            () -> pool.status().images(), all -> all.getFirst().addedBytes().isPresent());
    OptionalLong added = listed.getFirst().addedBytes();
    assertThat(listed).containsExactly(new PoolImage(MONDAY, false, SIZE, path, added, false));
    assertThat(added.orElseThrow()).as("data and manifest").isBetween(SIZE + 1L, (long) SIZE + MIB);
    ImageRig.assertSnapshot(served.anonymous(), MONDAY, OLD);
    assertThatIOException()
        .isThrownBy(() -> {
          try (BlockDevice image = connect(MONDAY.imageFileName())) {
            image.write(0, ByteBuffer.allocate(4096));
          }
        });

    pool.create(CLONE, MemberFileSize.sparse(MIB + SIZE));
    for (long at = 0; at < SIZE; ) {
      at = images.cloneInto(MONDAY, CLONE, MIB, at);
    }
    try (BlockDevice _ = served.anonymous().images().openManifest(MONDAY)) {
      assertThat(images.isInUse(MONDAY)).isTrue();
      assertRefused(Reason.IN_USE, () -> images.remove(MONDAY));
    }
    var _ = ImageRig.await(() -> images.isInUse(MONDAY), inUse -> !inUse);
    images.remove(MONDAY);
    assertThat(pool.status().images()).isEmpty();
    try (BlockDevice clone = pool.open(CLONE, WRITE)) {
      assertThat(Arrays.mismatch(ImageRig.read(clone, MIB, SIZE), OLD)).isEqualTo(-1);
    }
  }

  @Test
  void theServerComparesImagesAndKeepsTheirMarks() throws Exception {
    ImageRig.snapshot(pool, MONDAY, SIZE);
    assertRefused(Reason.NO_SUCH_FILE, () -> images.changes(MONDAY, TUESDAY, 0));
    assertRefused(Reason.NO_SUCH_FILE, () -> images.setDamaged(TUESDAY, true));
    write(member, 3 * MIB, random(2, 8192));
    member.discard(6 * MIB, MIB, WriteOption.NONE);
    ImageRig.snapshot(pool, TUESDAY, SIZE);

    assertThat(images.changes(MONDAY, TUESDAY, 0))
        .isEqualTo(
            new ImageChanges(
                List.of(
                    SectorRange.coveringBytes(2 * MIB, 8192),
                    SectorRange.coveringBytes(5 * MIB, MIB)),
                ImageChanges.END));
    assertRefused(Reason.INVALID, () -> images.changes(MONDAY, TUESDAY, 1));

    images.setDamaged(MONDAY, true);
    images.setDamaged(MONDAY, true);
    assertThat(pool.status().images()).extracting(PoolImage::damaged).containsExactly(true, false);
    images.setDamaged(MONDAY, false);
    Files.delete(disk.directory().resolve(TUESDAY.manifestFileName()));
    assertThat(pool.status().images()).extracting(PoolImage::damaged).containsExactly(false, true);
  }

  private BlockDevice connect(String export) throws IOException {
    return NbdDevice.connect(
        served.uri(export), NbdClientConfig.DEFAULT.withNode(FIRST), served.env);
  }

  @Test
  void onlyUnfencedNodesOfTheOwnerChangeImagesAndARestartDiscardsTemporaryOnes() throws Exception {
    ImageRig.snapshot(pool, MONDAY, SIZE);
    pool.create(CLONE, MemberFileSize.sparse(MIB + SIZE));
    images.prepare(TUESDAY, MEMBER, SIZE, 512);
    pool.fence(Map.of(SECOND.node(), SECOND.incarnation()));

    assertChangesNothing(served.as(SECOND).images(), Reason.FENCED);
    assertChangesNothing(served.anonymous().images(), Reason.NOT_OWNER);
    assertChangesNothing(
        served.as(new NodeIdentity(new UUID(3, 4), 1, 1)).images(), Reason.NOT_OWNER);
    assertThat(images.progress(TUESDAY).doneBytes()).isZero();

    member.close();
    served.stop();
    served.start();

    assertRefused(Reason.FAILED, () -> images.activate(TUESDAY, TIME));
    var _ = ImageRig.await(() -> pool.status().images(), left -> left.size() == 1);
    ImageRig.assertSnapshot(pool, MONDAY, OLD);
  }

  private static void assertChangesNothing(PoolImages client, Reason reason) {
    assertRefused(reason, () -> client.prepare(TUESDAY, MEMBER, SIZE, 512));
    assertRefused(reason, () -> client.activate(TUESDAY, TIME));
    assertRefused(reason, () -> client.progress(TUESDAY));
    assertRefused(reason, () -> client.finish(TUESDAY));
    assertRefused(reason, () -> client.abandon(TUESDAY));
    assertRefused(reason, () -> client.remove(MONDAY));
    assertRefused(reason, () -> client.setDamaged(MONDAY, true));
    assertRefused(reason, () -> client.cloneInto(MONDAY, CLONE, MIB, 0));
  }
}

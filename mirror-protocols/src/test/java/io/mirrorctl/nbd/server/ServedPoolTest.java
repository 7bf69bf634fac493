package io.mirrorctl.nbd.server;

import static io.mirrorctl.nbd.PoolServerFixture.FIRST;
import static io.mirrorctl.nbd.PoolServerFixture.SECOND;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolContract;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.core.pool.PoolFile;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.PoolServerFixture;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.NbdStatus;
import io.mirrorctl.nbd.client.RemotePool;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ServedPoolTest extends PoolContract {
  private static final NodeIdentity STRANGER = new NodeIdentity(new UUID(3, 4), 1, 1);

  @TempDir Path root;
  private PoolServerFixture served;

  @BeforeEach
  void start() throws IOException {
    served = new PoolServerFixture(root);
  }

  @AfterEach
  void stop() throws IOException {
    served.close();
  }

  @Override
  protected Pool pool() {
    return served.as(FIRST);
  }

  @Override
  protected void setAvailable(boolean available) throws IOException {
    if (available) {
      Files.delete(served.directory); // This fails if anything was written to the mount point.
      Files.move(root.resolve("away"), served.directory);
    } else {
      Files.move(served.directory, root.resolve("away"));
      Files.createDirectory(served.directory);
    }
  }

  private void restart() throws IOException {
    served.close();
    served.start();
  }

  private NbdDevice connect(Object export, NbdClientConfig config) throws IOException {
    return NbdDevice.connect(served.uri(export), config, served.env);
  }

  private NbdDevice connect(Object export, NodeIdentity node) throws IOException {
    return connect(export, NbdClientConfig.DEFAULT.withNode(node));
  }

  private void assertChangesNothing(Pool client, Reason reason) throws IOException {
    List<PoolFile> before = served.anonymous().list();
    assertRefused(reason, () -> client.create(OTHER, SMALL));
    assertRefused(reason, () -> client.extend(FILE, LARGE));
    assertRefused(reason, () -> client.rename(FILE, OTHER));
    assertRefused(reason, () -> client.remove(FILE));
    assertRefused(reason, () -> client.fence(Map.of(1, 99L)));
    assertRefused(reason, () -> client.open(FILE, WRITE).close());
    assertThat(served.anonymous().list()).isEqualTo(before);
  }

  @Test
  void aRemovalIsRefusedIfTheServerHasRestartedSinceItsCheck() throws IOException {
    pool().create(FILE, SMALL);
    BooleanSupplier check =
        () -> {
          try {
            restart();
            return true;
          } catch (IOException e) {
            throw new UncheckedIOException(e);
          }
        };

    assertRefused(Reason.EXPIRED, () -> pool().removeIf(FILE, check));
    assertThat(pool().list()).hasSize(1);
  }

  @Test
  void aFenceCoversAllFilesAndOperationsAndSurvivesARestart() throws Exception {
    createWith(FILE, 5);
    createWith(FILE.asTemporary(), 5);
    try (NbdDevice one = connect(FILE, SECOND);
        NbdDevice another = connect(FILE.asTemporary(), SECOND)) {
      pool().fence(Map.of(SECOND.node(), SECOND.incarnation()));

      pool().remove(FILE.asTemporary());
      awaitClosed(one);
      awaitClosed(another);
    }
    assertChangesNothing(served.as(SECOND), Reason.FENCED);
    restart();
    assertChangesNothing(served.as(SECOND), Reason.FENCED);
    assertThatIOException().isThrownBy(() -> connect(FILE, SECOND).close());
    served.as(SECOND.peer(SECOND.node(), 12)).create(OTHER, SMALL);
  }

  private void awaitClosed(NbdDevice device) throws InterruptedException {
    while (device.status().connection() != NbdStatus.Connection.CLOSED) {
      served.env.sleep(Duration.ofMillis(5));
    }
  }

  @Test
  void aNewIncarnationFencesTheEarlierOne() throws IOException {
    served.as(SECOND).create(FILE, SMALL);
    served.as(SECOND.peer(SECOND.node(), 12)).fence(Map.of());

    assertChangesNothing(served.as(SECOND), Reason.FENCED);
  }

  @Test
  void onlyTheOwningClusterChangesAnything() throws IOException {
    createWith(FILE, 5);
    restart();

    assertChangesNothing(served.as(STRANGER), Reason.NOT_OWNER);
    assertChangesNothing(served.anonymous(), Reason.NOT_OWNER);
    assertRefused(Reason.NOT_OWNER, () -> served.as(STRANGER).claim("other"));
    assertThatIOException().isThrownBy(() -> connect(FILE, STRANGER).close());
    assertThatIOException().isThrownBy(() -> connect(FILE, NbdClientConfig.DEFAULT).close());
    assertThatIOException()
        .isThrownBy(() -> connect(FILE, NbdClientConfig.DEFAULT.withUser("a tool")).close());
    try (BlockDevice reader = connect(FILE, NbdClientConfig.DEFAULT.withReadOnly(true))) {
      assertThat(reader.features()).contains(DeviceFeature.READ_ONLY);
      assertThat(read(reader, 0)).containsOnly(5);
    }
    pool().remove(FILE);
  }

  @Test
  void theClusterKeepsThePoolWhenItsUuidChanges() throws IOException {
    createWith(FILE, 5);
    restart();
    served.as(STRANGER).claim("lab");
    restart();

    assertChangesNothing(pool(), Reason.NOT_OWNER);
    try (BlockDevice device = served.as(STRANGER).open(FILE, WRITE)) {
      assertThat(read(device, 0)).containsOnly(5);
    }
  }

  @Test
  void aClusterOfTheSameNameCannotTakeAPoolWithOpenFiles() throws IOException {
    createWith(FILE, 5);
    restart();
    try (BlockDevice device = connect(FILE, FIRST)) {
      assertRefused(Reason.NOT_OWNER, () -> served.as(STRANGER).claim("lab"));
      device.write(0, ByteBuffer.wrap(block(6)));
    }
    pool().remove(FILE);
  }

  @Test
  void adoptionByAnotherClusterEndsTheOwnership() throws IOException {
    createWith(FILE, 5);
    var _ =
        PoolMarker.adopt(
            served.directory, Optional.of("other"), OptionalDouble.empty(), served.env);

    assertChangesNothing(pool(), Reason.NOT_OWNER);
    assertRefused(Reason.NOT_OWNER, () -> served.as(FIRST).claim("lab"));
    served.as(STRANGER).claim("other");
    served.as(STRANGER).remove(FILE);
  }

  @Test
  void theServerOfAnotherPoolIsNotUsed() {
    var other =
        new RemotePool(
            served.uri(""), new UUID(9, 9), NbdClientTls.DEFAULT, Optional.of(FIRST), served.env);

    assertRefused(Reason.UNAVAILABLE, other::list);
    assertRefused(Reason.UNAVAILABLE, () -> other.remove(FILE));
  }

  @Test
  void onlyMemberFilesAreExportsAndNoneIsCreated() throws IOException {
    createWith(FILE, 5);
    Files.write(root.resolve(OTHER.toString()), block(1));
    Files.write(served.directory.resolve("notes"), block(1));

    for (String name :
        List.of("", "notes", PoolMarker.FILE_NAME, "../" + OTHER, "./" + FILE, OTHER.toString())) {
      assertThatIOException().as(name).isThrownBy(() -> connect(name, FIRST).close());
    }
    assertThat(pool().list()).extracting(PoolFile::name).containsExactly(FILE);
  }

  @Test
  void aServerWithoutItsDiskWritesNothingAndResumesLater() throws Exception {
    createWith(FILE, 5);
    pool().fence(Map.of(SECOND.node(), SECOND.incarnation()));
    setAvailable(false);
    served.pool.maintain();
    assertThatIOException().isThrownBy(() -> connect(FILE, FIRST).close());
    restart();
    assertRefused(Reason.UNAVAILABLE, () -> served.as(FIRST).claim("lab"));
    assertThatIOException().isThrownBy(() -> connect(FILE, FIRST).close());

    setAvailable(true);
    assertThat(read(FILE, 0)).containsOnly(5);
    assertChangesNothing(served.as(SECOND), Reason.FENCED);
  }

  @Test
  void aCopyDoesNotReplaceADirectoryWhoseFilesAreInUse() throws Exception {
    createWith(FILE, 5);
    try (BlockDevice device = connect(FILE, FIRST)) {
      setAvailable(false);
      try (Stream<Path> files = Files.list(root.resolve("away"))) {
        for (Path file : files.filter(path -> !path.toString().endsWith(".lock")).toList()) {
          Files.copy(file, served.directory.resolve(file.getFileName()));
        }
      }
      served.pool.maintain();

      assertRefused(Reason.UNAVAILABLE, () -> pool().remove(FILE));
      device.write(0, ByteBuffer.wrap(block(6)));
      try (BlockDevice other = connect(FILE, SECOND)) {
        assertThat(read(other, 0)).containsOnly(6);
      }
    }
  }

  @Test
  void holesAreReportedAndTrimMakesThem() throws IOException {
    pool().create(FILE, MemberFileSize.sparse(8 * MIB));
    try (BlockDevice device = pool().open(FILE, WRITE)) {
      device.write(4 * MIB, ByteBuffer.allocate(MIB).put(block(5)).clear());
      device.flush();
      assertThat(device.extents(0, 8 * MIB))
          .containsExactly(
              new BlockDevice.Extent(4 * MIB, true, true),
              new BlockDevice.Extent(MIB, false, false),
              new BlockDevice.Extent(3 * MIB, true, true));

      device.discard(4 * MIB, MIB, WriteOption.NONE);
      assertThat(device.extents(0, 8 * MIB))
          .containsExactly(new BlockDevice.Extent(8 * MIB, true, true));
    }
  }

  @Test
  void aDeviceReconnectsToAFileThatHasGrown() throws IOException {
    createWith(FILE, 5);
    try (BlockDevice device = pool().open(FILE, WRITE)) {
      pool().extend(FILE, LARGE);
      restart();

      assertThat(read(device, 0)).containsOnly(5);
      assertThat(device.remeasure()).isEqualTo(2 * MIB);
    }
  }

  @Test
  void aLongListingArrivesWhole() throws IOException {
    for (int i = 0; i < 200; i++) {
      Files.createFile(served.directory.resolve(new MemberFileName("v", ARRAY, i, false) + ""));
    }
    try (var poller = new RemotePool.Poller()) {
      assertThat(poller.status(served.as(FIRST)).files()).hasSize(200);
      restart();
      assertThat(poller.status(served.as(FIRST)).files()).hasSize(200);
    }
  }
}

package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.cluster.PeerAddedDiskFinder;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import io.mirrorctl.node.daemon.events.EventFeed;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests how a node finds a disk that another node is adding. */
class PeerAddedDiskLocatorTest {
  @TempDir Path directory;
  private final EventFeed events = new EventFeed(Env.system().wallClock());
  private final List<String> opened = new ArrayList<>();
  private final List<String> hostDevices = new ArrayList<>();
  private Path disk;
  private UUID device;

  @BeforeEach
  void makeADiskWithASuperblock() throws IOException {
    disk = directory.resolve("disk.img");
    try (var made = new RandomAccessFile(disk.toFile(), "rw")) {
      made.setLength(8 << 20);
    }
    try (BlockDevice open = FileDevice.open(disk, new DeviceAccess.Exclusive())) {
      ArrayCreation.plan(
              new ArrayCreation.Request(
                  "host:m",
                  List.of(open),
                  List.of(),
                  List.of(),
                  BitmapKind.INTERNAL,
                  1,
                  "",
                  64 << 10,
                  0,
                  true,
                  false,
                  false),
              Env.system())
          .write();
      device =
          ((SuperblockReadResult.Valid) MemberMetadata.read(open).superblock())
              .superblock()
              .deviceUuid();
    }
  }

  private PeerAddedDiskLocator locator(Path... patterns) {
    return new PeerAddedDiskLocator(
        DiskOpener.DEFAULT,
        new MemberDiskScanner(
            List.of(patterns).stream().map(Path::toString).toList(),
            DiskOpener.DEFAULT,
            Env.system()),
        () -> hostDevices,
        events,
        Env.system());
  }

  private PeerAddedDiskFinder.Announcement announcement(Object name) {
    return new PeerAddedDiskFinder.Announcement("m", device, name.toString());
  }

  private PeerAddedDiskFinder.Result find(PeerAddedDiskLocator in, Object name) throws IOException {
    PeerAddedDiskFinder.Result result =
        in.find(
            announcement(name),
            path -> {
              opened.add(path);
              return FileDevice.open(Path.of(path), new DeviceAccess.ReadOnly());
            });
    if (result instanceof PeerAddedDiskFinder.Found(var found)) {
      found.close();
    }
    return result;
  }

  @Test
  void aDiskIsFoundUnderTheNameItHasOnTheOtherNode() throws IOException {
    assertThat(find(locator(), disk)).isInstanceOf(PeerAddedDiskFinder.Found.class);
    assertThat(opened).containsExactly(disk.toString());
  }

  @Test
  void aDiskThatIsFoundAtOnceCausesNoWarning() throws Exception {
    try (EventFeed.Subscription subscription = events.subscribe()) {
      assertThat(find(locator(), disk)).isInstanceOf(PeerAddedDiskFinder.Found.class);
      assertThat(subscription.next(0)).isEmpty();
    }
  }

  @Test
  void aDiskIsFoundUnderAnotherNameAmongThoseTheNodeScans() throws IOException {
    assertThat(find(locator(directory.resolve("*.img")), "/dev/elsewhere"))
        .isInstanceOf(PeerAddedDiskFinder.Found.class);
    assertThat(opened).containsExactly(disk.toString());
  }

  @Test
  void onlyANewAndUniqueBlockDeviceIsFoundAmongAllDevicesOfTheHost() throws IOException {
    hostDevices.add(disk.toString());
    assertThat(find(locator(), "/dev/elsewhere")).isInstanceOf(PeerAddedDiskFinder.NotFound.class);

    Superblock member = DiskOpener.DEFAULT.readSuperblock(disk.toString()).orElseThrow();
    Superblock announced = member.toBuilder().events(0).devRoles(ImmutableIntArray.of()).build();
    try (BlockDevice open = FileDevice.open(disk, new DeviceAccess.Exclusive())) {
      open.write(member.superOffset() * 512, SuperblockCodec.encode(announced), WriteOption.NONE);
    }
    assertThat(find(locator(), "/dev/elsewhere")).isInstanceOf(PeerAddedDiskFinder.Found.class);
    assertThat(find(locator(), directory.resolve("file")))
        .isInstanceOf(PeerAddedDiskFinder.NotFound.class);

    hostDevices.add(Files.copy(disk, directory.resolve("second-path")).toString());
    assertThat(find(locator(), "/dev/elsewhere")).isInstanceOf(PeerAddedDiskFinder.NotFound.class);
  }

  @Test
  void aDifferentDiskWithTheSameNameIsNotUsed() throws IOException {
    Path other = directory.resolve("other.img");
    Files.write(other, new byte[1 << 20]);
    assertThat(find(locator(), other)).isEqualTo(new PeerAddedDiskFinder.NotFound());
    assertThat(find(locator(), "nbd://[")).isEqualTo(new PeerAddedDiskFinder.NotFound());
    assertThat(opened).isEmpty();
  }

  @Test
  void aDiskThatIsNotFoundIsReportedOnceAndUsedAtTheConfirmedPath() throws Exception {
    PeerAddedDiskLocator node = locator();
    try (EventFeed.Subscription subscription = events.subscribe()) {
      assertThat(find(node, "/dev/elsewhere")).isEqualTo(new PeerAddedDiskFinder.NotFound());
      assertThat(find(node, "/dev/elsewhere")).isEqualTo(new PeerAddedDiskFinder.NotFound());
      NodeEvent event = subscription.next(0).orElseThrow();
      assertThat(event.event()).isEqualTo("disk-announced");
      assertThat(event.array()).isEqualTo("m");
      assertThat(event.disk()).contains("/dev/elsewhere");
      assertThat(event.message()).contains(MdUuid.format(device));
      assertThat(subscription.next(0)).isEmpty();
    }
    assertThat(node.pendingDisks("m"))
        .singleElement()
        .satisfies(searched -> assertThat(searched.name()).isEqualTo("/dev/elsewhere"))
        .satisfies(searched -> assertThat(searched.deviceUuid()).isEqualTo(MdUuid.format(device)));
    assertThat(node.pendingDisks("other")).isEmpty();
    node.confirm("m", disk.toString());
    assertThat(find(node, "/dev/elsewhere")).isInstanceOf(PeerAddedDiskFinder.Found.class);
    assertThat(opened).containsExactly(disk.toString());
    assertThat(node.pendingDisks("m")).isEmpty();
  }

  @Test
  void aConfirmationOfAnotherDiskIsRefused() throws IOException {
    PeerAddedDiskLocator node = locator();
    device = UUID.randomUUID();
    var _ = find(node, "/dev/elsewhere");
    assertThatThrownBy(() -> node.confirm("m", disk.toString()))
        .hasMessageContaining(MdUuid.format(device))
        .hasMessageContaining("/dev/elsewhere");
    Path empty = directory.resolve("empty");
    Files.write(empty, new byte[1 << 20]);
    assertThatThrownBy(() -> node.confirm("m", empty.toString()))
        .hasMessageContaining("no superblock");
    assertThat(find(node, "/dev/elsewhere")).isEqualTo(new PeerAddedDiskFinder.NotFound());
  }

  @Test
  void aDiskThatNoNodeIsAddingCannotBeConfirmed() throws IOException {
    PeerAddedDiskLocator node = locator();
    assertThatThrownBy(() -> node.confirm("m", disk.toString()))
        .hasMessageContaining("no disk that is being added to m is waiting for confirmation");
    assertThatThrownBy(() -> node.markMissing("m"))
        .hasMessageContaining("no disk that is being added to m");
    assertThat(find(node, disk)).isInstanceOf(PeerAddedDiskFinder.Found.class);
    assertThatThrownBy(() -> node.markMissing("m"))
        .hasMessageContaining("no disk that is being added to m");
  }

  @Test
  void aDiskDeclaredMissingIsReportedAsMissingOnce() throws IOException {
    PeerAddedDiskLocator node = locator();
    var _ = find(node, "/dev/elsewhere");
    node.markMissing("m");
    assertThat(find(node, "/dev/elsewhere")).isEqualTo(new PeerAddedDiskFinder.Missing());
    assertThat(find(node, "/dev/elsewhere")).isEqualTo(new PeerAddedDiskFinder.NotFound());
  }
}

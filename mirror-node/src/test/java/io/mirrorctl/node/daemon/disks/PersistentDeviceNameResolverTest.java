package io.mirrorctl.node.daemon.disks;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class PersistentDeviceNameResolverTest {
  @TempDir private Path dev;
  private PersistentDeviceNameResolver names;

  @BeforeEach
  void begin() throws IOException {
    names = new PersistentDeviceNameResolver(dev, dev.resolve("sys"));
    Files.createDirectories(dev.resolve("disk/by-id"));
  }

  private String at(String name) {
    return dev.resolve(name).toString();
  }

  private void link(String name, String device) throws IOException {
    Files.createSymbolicLink(dev.resolve("disk/by-id").resolve(name), Path.of("../..", device));
  }

  @Test
  void theDisksUniqueIdIsPreferredToItsModelName() throws IOException {
    link("ata-Model_123", "sdb");
    link("wwn-0x5000c500a1b2c3d4", "sdb");
    link("wwn-0x1", "sdc");

    assertThat(names.persistent(at("sdb"))).contains(at("disk/by-id/wwn-0x5000c500a1b2c3d4"));
    assertThat(names.pattern(at("sdb"))).isEqualTo(at("disk/by-id/wwn-0x5000c500a1b2c3d4"));
    assertThat(names.currentName(at("disk/by-id/ata-Model_123"))).isEqualTo(at("sdb"));
  }

  /** A copy of the disk would have the same link. */
  @Test
  void aLinkDerivedFromDiskContentIsNotAPersistentName() throws IOException {
    link("md-uuid-447f425b:21f8c7b7:7413fd5d:9af5dfdb", "sdb");

    assertThat(names.persistent(at("sdb"))).isEmpty();
    assertThat(names.preferredName(at("sdb"))).isEqualTo(at("sdb"));
  }

  @ParameterizedTest
  @CsvSource({
    "loop7, loop*",
    "sdab, sd*",
    "vda1, vd*",
    "xvdb, xvd*",
    "nvme0n1, nvme*",
    "dm-3, dm*",
    "mmcblk0, mmcblk*"
  })
  void withoutALinkThePatternMatchesAllDevicesOfTheSameKind(String device, String pattern) {
    assertThat(names.pattern(at(device))).isEqualTo(at(pattern));
  }

  @ParameterizedTest
  @CsvSource({"/srv/a.img", "nbd://10.0.0.7:10810", "/dev/mapper/data"})
  void aUserAssignedNameIsKept(String disk) {
    assertThat(names.persistent(disk)).contains(disk);
    assertThat(names.currentName(disk)).isEqualTo(disk);
    assertThat(names.pattern(disk)).isEqualTo(disk);
  }
}

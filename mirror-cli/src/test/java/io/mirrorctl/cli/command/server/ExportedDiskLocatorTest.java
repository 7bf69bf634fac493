package io.mirrorctl.cli.command.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.disks.PersistentDeviceNameResolver;
import io.mirrorctl.node.daemon.process.ExportedDiskLocator;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Uses files in a simulated {@code /dev}. {@code DiskIdentityIT} uses block devices. */
class ExportedDiskLocatorTest {
  @TempDir Path dev;
  @TempDir Path state;
  private Path sdb;
  private Path sdc;
  private ExportedDiskLocator locator;

  @BeforeEach
  void createDisks() throws IOException {
    sdb = Files.write(dev.resolve("sdb"), new byte[8 << 20]);
    sdc = Files.write(dev.resolve("sdc"), new byte[8 << 20]);
    var names = new PersistentDeviceNameResolver(dev, dev.resolve("sys"));
    locator = new ExportedDiskLocator(state, names, Env.system());
  }

  private void createArray() {
    assertThat(Cli.run("create", "vol", sdb, sdc).code()).isZero();
  }

  private void swapNames() throws IOException {
    Path moved = Files.move(sdb, dev.resolve("moved"));
    Files.move(sdc, sdb);
    Files.move(moved, sdc);
  }

  private Path link(String name, Path disk) throws IOException {
    Path link = dev.resolve("disk").resolve(name);
    Files.createDirectories(link.getParent());
    Files.deleteIfExists(link);
    return Files.createSymbolicLink(link, disk);
  }

  /** The status must not be one that keeps systemd from trying again. */
  private void assertNotFound() {
    assertThatThrownBy(() -> locator.locate(sdb))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.FAILED));
  }

  @Test
  void aMemberIsFoundByItsSuperblock() throws IOException {
    createArray();
    assertThat(locator.record(sdb, sdb)).isTrue();
    assertThat(locator.locate(sdb)).isEqualTo(sdb);

    swapNames();

    assertThat(locator.locate(sdb)).isEqualTo(sdc);
  }

  @Test
  void anotherMemberNeverStandsInForAMissingOne() throws IOException {
    createArray();
    link("by-path/pci-1", sdb);
    assertThat(locator.record(sdb, sdb)).isTrue();
    swapNames();
    Files.delete(sdc);

    assertNotFound();

    locator.forget(sdb);
    assertThat(locator.locate(sdb)).isEqualTo(sdb);
  }

  @Test
  void neitherOfTwoClonesIsChosen() throws IOException {
    createArray();
    assertThat(locator.record(sdb, sdb)).isTrue();
    swapNames();
    Files.copy(sdc, dev.resolve("sdd"));

    assertNotFound();
  }

  @ParameterizedTest
  @ValueSource(strings = {"by-id/wwn-1", "by-path/pci-1"})
  void aBlankDiskIsFoundByItsLink(String name) throws IOException {
    link(name, sdb);
    assertThat(locator.record(sdb, sdb)).isTrue();

    Path moved = link(name, sdc);
    assertThat(locator.locate(sdb)).isEqualTo(sdc);

    Files.delete(moved);
    assertNotFound();
  }

  @Test
  void aBlankDiskWithoutLinksMustStillBeBlankAndHaveItsSize() throws IOException {
    assertThat(locator.record(sdb, sdb)).isFalse();
    assertThat(locator.locate(sdb)).isEqualTo(sdb);

    createArray();
    assertNotFound();

    Files.write(sdb, new byte[4 << 20]);
    assertNotFound();
  }

  @Test
  void aDamagedRecordIsNotTreatedAsAbsent() throws IOException {
    assertThat(locator.record(sdb, sdb)).isFalse();
    Files.writeString(state.resolve("exports/sdb"), "{");

    assertThatThrownBy(() -> locator.locate(sdb)).isInstanceOf(IOException.class);
  }
}

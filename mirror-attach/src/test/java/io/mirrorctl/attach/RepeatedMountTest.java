package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.LoopDevice;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Repeats a mount of a loop device whose data has been replaced. */
class RepeatedMountTest {
  @TempDir Path directory;

  private final List<String> notes = new ArrayList<>();
  private LoopDevice loop;
  private Path data;
  private RequestedMounts requests;

  @BeforeEach
  void createDevice() throws IOException {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("mkfs.ext4", "mkfs.xfs");
    data = Files.createDirectory(directory.resolve("my data"));
    requests = new RequestedMounts(directory.resolve("mounts"));
    Path image = directory.resolve("image");
    ExternalProgramRunner.run("truncate", "-s", "310M", image.toString());
    loop = LoopDevice.over(image, 4096);
    format("ext4");
  }

  @AfterEach
  void removeDevice() throws IOException {
    if (loop != null) {
      unmount();
      loop.close();
    }
  }

  private void unmount() throws IOException {
    if (MountPoint.exists(data)) {
      ExternalProgramRunner.run("umount", data.toString());
    }
  }

  private void format(String type) throws IOException {
    unmount();
    String force = type.equals("xfs") ? "-f" : "-F";
    ExternalProgramRunner.run("mkfs." + type, "-q", force, loop.path().toString());
  }

  private SavedMount ext4(String options) {
    return new SavedMount(data.toString(), "", "ext4", options, Optional.empty());
  }

  private void repeat(SavedMount mount, boolean shared) throws IOException {
    var attached =
        new AttachmentStateRecord(
            "db",
            AttachmentStateRecord.NO_PROCESS,
            Optional.empty(),
            BlockDeviceBackend.FUSE,
            shared,
            Optional.of(loop.path()),
            "",
            "",
            "",
            AttachmentStatus.State.SERVING,
            Instant.EPOCH);
    mount.mount(attached, requests, notes::add);
  }

  private SavedMount save() throws IOException {
    return SavedMount.allOf(loop.path(), requests).getFirst();
  }

  private MountPoint mounted() throws IOException {
    return BlockDeviceBackend.mounts(loop.path()).getFirst();
  }

  @Test
  void anotherTypeKeepsTheGenericOptionsAndTheUndoGetsAllBack() throws IOException {
    repeat(ext4("nosuid,commit=77"), false);
    SavedMount beforeRollback = save();
    format("xfs");
    repeat(beforeRollback, false);

    assertThat(mounted().type()).isEqualTo("xfs");
    assertThat(mounted().flags()).contains("nosuid");
    assertThat(notes).singleElement().asString().endsWith(": commit=77");

    SavedMount beforeUndo = save();
    format("ext4");
    repeat(beforeUndo, false);
    assertThat(mounted().options()).contains("commit=77");
  }

  @Test
  void aRequestIsSavedUntilTheMountIsChangedByHand() throws IOException {
    repeat(ext4(""), false);
    assertThat(save()).isEqualTo(ext4(""));

    ExternalProgramRunner.run("mount", "-o", "remount,ro", data.toString());
    assertThat(save().options()).contains("ro,");

    Files.writeString(requests.file(), "damaged");
    assertThat(save().options()).contains("ro,");
  }

  @Test
  void theSameTypeLosesNoOption() throws IOException {
    assertThatIOException().isThrownBy(() -> repeat(ext4("subvol=app"), false));
    assertThat(MountPoint.exists(data)).isFalse();
  }

  @Test
  void aSharedAttachmentAcceptsOnlyAnotherClusterFileSystem() throws IOException {
    format("xfs");

    assertThatIOException()
        .isThrownBy(() -> repeat(ext4(""), true))
        .withMessageContaining("is shared");
    assertThat(MountPoint.exists(data)).isFalse();
  }
}

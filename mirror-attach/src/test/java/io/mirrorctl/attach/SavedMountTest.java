package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.MountPoint;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests what is kept of the kernel's description of a mount. */
class SavedMountTest {
  private static MountPoint mount(String root, String directory, String type, String options) {
    return MountPoint.parse(
        "2 1 7:0 %s %s rw,noatime - %s /dev/loop0 %s".formatted(root, directory, type, options));
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          /app          | btrfs | rw,ssd,space_cache=v2,subvolid=257,subvol=/app | ssd,rw,noatime,subvol=/app
          /a\\040b      | btrfs | rw,subvolid=257,subvol=/a\\040b                | rw,noatime,subvol=/a b
          /app//deleted | btrfs | rw,subvolid=257,subvol=/app//deleted           | rw,noatime,subvol=/app
          /             | xfs   | rw,logbsize=32k,sunit=128,swidth=256,usrquota  | usrquota,rw,noatime
          /             | ext4  | ro,commit=77,stripe=16,emergency_ro,shutdown   | commit=77,rw,noatime
          """)
  void whatDescribesTheDataIsNotSaved(String root, String type, String listed, String saved)
      throws IOException {
    assertThat(SavedMount.of(mount(root, "/data", type, listed), "", List.of(), Optional.empty()))
        .isEqualTo(new SavedMount("/data", "", type, saved, Optional.empty()));
  }

  @Test
  void aDeletedDirectoryIsBoundUnderItsName() throws IOException {
    MountPoint bind = mount("/sub//deleted", "/bound", "ext4", "rw");
    List<MountPoint> earlier = List.of(mount("/", "/data", "ext4", "rw"));

    assertThat(SavedMount.of(bind, "", earlier, Optional.empty()).boundFrom())
        .contains("/data/sub");
  }

  @Test
  void aSubvolumeThatRelease06HasSavedIsFoundByItsName() {
    assertThat(MountOptions.preferringSubvolumeName("rw,subvolid=257,subvol=/app,rw,relatime"))
        .isEqualTo("rw,subvol=/app,rw,relatime");
    assertThat(MountOptions.preferringSubvolumeName("subvolid=257")).isEqualTo("subvolid=257");
  }

  @Test
  void restrictionsApplyToEveryType() {
    String options = "ro,commit=77,nosuid,context=\"u:r:t:s0:c1,c2\",nouuid,x-a.b=c";

    assertThat(MountOptions.generic(options))
        .isEqualTo("ro,nosuid,context=\"u:r:t:s0:c1,c2\",x-a.b=c");
    assertThat(MountOptions.specific(options)).isEqualTo("commit=77,nouuid");
  }
}

package io.mirrorctl.cli.host;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Path;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class MdadmAutoAssemblyExclusionTest {
  private static final String FILE = "/etc/mdadm/mdadm.conf";

  @Test
  void onlyAHostThatSetupManagesIsChanged(@TempDir Path directory) throws IOException {
    var system = new FakeSystemd(directory);
    HostSystem host = system.host;
    var array = new UUID(1, 2);
    host.write(FILE, "MAILADDR root");
    host.write("/usr/sbin/update-initramfs", "");
    assertThat(MdadmAutoAssemblyExclusion.apply(host, array, true).orElseThrow())
        .contains("after adding this line");
    host.write(HostSystem.SETUP_STATE, "");
    assertThat(MdadmAutoAssemblyExclusion.apply(host, array, false).orElseThrow())
        .contains("after adding this line");
    assertThat(MdadmAutoAssemblyExclusion.apply(host, array, true).orElseThrow())
        .startsWith("added");
    assertThat(host.read(FILE))
        .hasValue("MAILADDR root\nARRAY <ignore> UUID=00000000:00000001:00000000:00000002\n");
    assertThat(system.commands).containsExactly("update-initramfs -u");
  }
}

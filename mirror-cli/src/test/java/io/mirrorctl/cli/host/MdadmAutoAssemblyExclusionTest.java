package io.mirrorctl.cli.host;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the edits on simulated hosts. {@code packaging/try-guest} boots with their result. */
class MdadmAutoAssemblyExclusionTest {
  private static final String DEBIAN = "/etc/mdadm/mdadm.conf";
  private static final String UPSTREAM = "/etc/mdadm.conf";
  private static final UUID ARRAY = new UUID(0xa, 2);
  private static final String LINE = "ARRAY <ignore> UUID=00000000:0000000a:00000000:00000002\n";
  private static final String ROOT = "ARRAY /dev/md0 UUID=11111111:22222222:33333333:44444444\n";

  private final List<String> notes = new ArrayList<>();
  private final List<String> commands = new ArrayList<>();
  private String running = "";
  private boolean bootIsFull;
  private HostSystem host;
  private MdadmAutoAssemblyExclusion exclusion;

  @BeforeEach
  void createHost(@TempDir Path root) throws IOException {
    host = new HostSystem(root, this::run);
    exclusion = new MdadmAutoAssemblyExclusion(host, notes::add);
    for (String directory : List.of("/run", "/etc/mirrorctl", "/var/lib/dpkg")) {
      Files.createDirectories(host.path(directory));
    }
  }

  private String run(List<String> command) throws IOException {
    if (command.getFirst().equals("mdadm")) {
      return running;
    }
    commands.add(String.join(" ", command));
    if (bootIsFull) {
      throw new IOException("No space left on device");
    }
    return "";
  }

  private void installMdadm(String configuration) throws IOException {
    host.write("/sbin/mdadm", "");
    host.write("/usr/sbin/update-initramfs", "");
    host.write(DEBIAN, configuration);
  }

  @Test
  void aHostWithoutAnInstallationOnlyGetsAdvice() throws IOException {
    installMdadm("");
    Files.delete(host.path("/etc/mirrorctl"));

    assertThat(exclusion.exclude(ARRAY)).isFalse();

    assertThat(host.read(DEBIAN)).hasValue("");
    assertThat(notes).singleElement().asString().contains(DEBIAN).endsWith(LINE.strip());
  }

  @Test
  void theLineIsAddedAndTheInitramfsIsUpdatedOnlyOnce() throws IOException {
    installMdadm("MAILADDR root");
    for (int round = 0; round < 2; round++) {
      assertThat(exclusion.exclude(ARRAY)).isTrue();
      assertThat(exclusion.updateInitramfs()).isTrue();
    }

    assertThat(host.read(DEBIAN)).hasValue("MAILADDR root\n" + LINE);
    assertThat(commands).containsExactly("update-initramfs -u");
  }

  @Test
  void aFailedUpdateOfTheInitramfsIsRepeated() throws IOException {
    installMdadm("");
    bootIsFull = true;
    assertThat(exclusion.exclude(ARRAY)).isTrue();
    assertThat(exclusion.updateInitramfs()).isFalse();
    bootIsFull = false;

    assertThat(exclusion.updateInitramfs()).isTrue();
    assertThat(commands).hasSize(2);
  }

  @Test
  void mdadmFindsTheLineIfItIsInstalledLater() throws IOException {
    host.write("/etc/debian_version", "12");
    host.write("/usr/sbin/update-initramfs", "");

    assertThat(exclusion.exclude(ARRAY) && exclusion.updateInitramfs()).isTrue();

    assertThat(host.read(DEBIAN)).hasValue(LINE);
    assertThat(commands).isEmpty();
  }

  @Test
  void aContainerAlsoPrintsTheLineForItsHost() throws IOException {
    host.write("/.dockerenv", "");

    assertThat(exclusion.exclude(ARRAY)).isTrue();

    assertThat(notes).hasSize(2).allMatch(note -> note.endsWith(LINE.strip()));
  }

  @Test
  void otherDistributionsUseTheUpstreamFile() throws IOException {
    assertThat(exclusion.exclude(ARRAY)).isTrue();

    assertThat(host.read(UPSTREAM)).hasValue(LINE);
    assertThat(host.read(DEBIAN)).isEmpty();
  }

  @Test
  void onlyTheEntriesThatAssembleThisArrayAreDisabled() throws IOException {
    String comment = "# " + LINE;
    installMdadm(
        comment + "array /dev/md/vol\n  uuid=00000000-0000-000A-0000-000000000002\n" + ROOT);
    host.write(DEBIAN + ".d/vol.conf", LINE.replace("<ignore>", "/dev/md1"));

    assertThat(exclusion.exclude(ARRAY)).isTrue();

    assertThat(host.read(DEBIAN).orElseThrow()).startsWith(comment).contains("array /dev/md/vol");
    assertThat(activeLines(DEBIAN)).containsExactly(ROOT.strip(), LINE.strip());
    assertThat(activeLines(DEBIAN + ".d/vol.conf")).isEmpty();
  }

  private List<String> activeLines(String file) throws IOException {
    return host.read(file).orElseThrow().lines().filter(line -> !line.startsWith("#")).toList();
  }

  /** Debian's initramfs hook generates the lines only for a file that has none. */
  @Test
  void anUnlistedRootArrayIsListedBeforeTheFirstExclusion() throws IOException {
    installMdadm("HOMEHOST <system>\n");
    running = "mdadm: a warning\n" + ROOT;

    assertThat(exclusion.exclude(ARRAY)).isTrue();

    assertThat(host.read(DEBIAN)).hasValue("HOMEHOST <system>\n" + ROOT + LINE);
  }

  /** An exported disk may be a former member of the array that holds the root file system. */
  @Test
  void anArrayThatLinuxRunsIsNeverExcluded() throws IOException {
    running = LINE.replace("<ignore>", "/dev/md0 metadata=1.2");
    installMdadm(running);

    assertThat(exclusion.exclude(ARRAY)).isFalse();

    assertThat(host.read(DEBIAN)).hasValue(running);
  }

  @Test
  void aServiceStartsTheUnitOnlyIfWorkRemains() throws IOException {
    Files.createDirectories(host.path("/run/systemd/system"));
    installMdadm(LINE);
    exclusion.excludeInBackground(ARRAY);
    assertThat(commands).isEmpty();

    exclusion.excludeInBackground(new UUID(3, 4));

    assertThat(commands).singleElement().asString().endsWith(MdadmAutoAssemblyExclusion.UNIT);
    assertThat(Path.of("../packaging/systemd", MdadmAutoAssemblyExclusion.UNIT)).exists();
    assertThat(host.read(DEBIAN)).hasValue(LINE);
  }
}

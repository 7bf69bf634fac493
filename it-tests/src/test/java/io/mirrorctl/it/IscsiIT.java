package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.iscsi.TestChap;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TargetRecord.ChapCredential;
import io.mirrorctl.node.targets.TestInitiators;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests common iSCSI initiators against a real node, and verifies that the members are identical
 * afterwards.
 */
class IscsiIT {
  private static final String TARGET = "iqn.2026-01.com.example:disks";

  /** The only initiator that has to authenticate. */
  private static final String CHAP_INITIATOR = "iqn.2026-01.com.example:guarded";

  /**
   * The libiscsi tests that are expected to fail. One assumes that a block is as large as a disk
   * sector, which is eight blocks here. The other writes blocks of 0xff and expects to read zeroes.
   */
  private static final List<String> FAILING =
      List.of("GetLBAStatus.UnmapSingle", "WriteSame10.UnmapUntilEnd");

  /**
   * The suites that test features that the LUN does not have or that were not permitted; see the
   * script.
   */
  private static final String[] SKIPPED_SUITES = {
    "PreventAllow", "ReadOnly", "Sanitize", "StartStopUnit"
  };

  private static final int SKIPPED = 21;

  @TempDir static Path directory;
  private static List<Path> members;
  private static ServedArray array;
  private static String portal;

  @BeforeAll
  static void serve() throws IOException, InterruptedException {
    members = TestArrayCreator.create(directory, 72 << 20, 2, BitmapKind.INTERNAL, 1 << 20);
    array = ServedArray.start(directory, members, "--iscsi", "127.0.0.1:0");
    portal = array.node().ready().fields().get("iscsi");
    change(new TargetChangeRequest.Create(TARGET));
    change(
        TargetChangeRequest.Map.builder(TARGET, ServedArray.NAME).thin(true).atomic(true).build());
    change(TestInitiators.allowAny(TARGET));
    change(
        new TargetChangeRequest.Allow(
            TARGET,
            CHAP_INITIATOR,
            Optional.of(new ChapCredential("host", secret("secret-of-host"))),
            Optional.of(new ChapCredential("disks", secret("secret-of-disks")))));
  }

  private static void change(TargetChangeRequest change) throws IOException, InterruptedException {
    array.ask(new NodeRequest.ChangeTarget(change));
  }

  private static String secret(String secret) throws IOException {
    var ownerOnly =
        PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rw-------"));
    Path file = Files.createFile(directory.resolve(secret), ownerOnly);
    return Files.writeString(file, secret + "\n").toString();
  }

  @AfterAll
  static void membersAreEqual() throws IOException, InterruptedException {
    try (ServedArray served = array) {
      assertThat(served.check().mismatchBytes()).isZero();
      assertThat(served.node().terminate()).isZero();
    }
    assertThat(MemberFiles.sameData(members.get(0), members.get(1))).isTrue();
  }

  private static String url() {
    return TestChap.url(portal, TARGET);
  }

  @Test
  void iscsiLsFindsTheTargetAndItsLun() {
    String list = Tool.of("iscsi-ls", "--show-luns", TestChap.portalUrl(portal)).run().out();

    assertThat(list).contains("Target:%s Portal:%s,1".formatted(TARGET, portal));
    assertThat(list).containsPattern("Lun:0 +Type:DIRECT_ACCESS");
  }

  @Test
  void iscsiInqIdentifiesTheDisk() {
    assertThat(Tool.of("iscsi-inq", url()).run().out()).contains("Vendor:MIRRORCT", "CmdQue:1");
  }

  @Test
  void anInitiatorThatMustAuthenticateNeedsTheSecret() {
    assertThat(inquireWithChap("").err()).contains("Authentication failure");
    assertThat(inquireWithChap("host%secret-of-root@").err()).contains("Authentication failure");
    assertThat(inquireWithChap("root%secret-of-host@").err()).contains("Authentication failure");
    assertThat(inquireWithChap("host%secret-of-host@").out()).contains("DIRECT_ACCESS");
  }

  @Test
  void theTargetAlsoAuthenticatesItself() {
    String login = "host%secret-of-host@";
    String right = "?target_user=disks&target_password=secret-of-disks";
    String wrong = "?target_user=disks&target_password=secret-of-tapes";

    assertThat(inquireWithChap(login, right).out()).contains("DIRECT_ACCESS");
    assertThat(inquireWithChap(login, wrong).err())
        .contains("Invalid CHAP_R response from the target");
  }

  private static Tool.Output inquireWithChap(String login, String... more) {
    String url = "iscsi://%s%s/%s/0%s".formatted(login, portal, TARGET, String.join("", more));
    return Tool.of("iscsi-inq", "--initiator-name", CHAP_INITIATOR, url).runUnchecked();
  }

  @Test
  void qemuImgConvertsBothWays() throws IOException {
    HostPrerequisites.requireQemuWithIscsi();
    byte[] bytes = new byte[64 << 20];
    new SplittableRandom(11).nextBytes(bytes);
    Arrays.fill(bytes, 5 << 20, 9 << 20, (byte) 0);
    Path input = Files.write(directory.resolve("input"), bytes);
    Path output = directory.resolve("output");

    Tool.of("qemu-img", "convert", "-n", "-f", "raw", "-O", "raw", input, url()).run();
    Tool.of("qemu-img", "convert", "-f", "raw", "-O", "raw", url(), output).run();

    assertThat(Files.size(output)).isGreaterThanOrEqualTo(bytes.length);
    assertThat(Files.mismatch(input, output)).isIn(-1L, (long) bytes.length);
  }

  @Test
  void qemuIoWritesDiscardsAndReads() throws IOException {
    HostPrerequisites.requireQemuWithIscsi();
    String stdout =
        Tool.of(
                "qemu-io",
                "-f",
                "raw",
                "-c",
                "write -P 7 1M 64k",
                "-c",
                "write -f -P 8 1088k 512",
                "-c",
                "write -z 1M 4k",
                "-c",
                "discard 1028k 4k",
                "-c",
                "flush",
                "-c",
                "read -P 0 1M 8k",
                "-c",
                "read -P 7 1032k 56k",
                "-c",
                "read -P 8 1088k 512",
                url())
            .run()
            .out();

    assertThat(stdout).doesNotContain("failed").contains("read 57344/57344 bytes");
  }

  /**
   * Runs libiscsi's own target tests. src/iscsi/conformance runs them against all kinds of LUNs.
   */
  @Tag("slow")
  @Test
  void theLibiscsiTestSuitePasses() throws IOException {
    String stdout =
        Tool.of("iscsi-test-cu", "--dataloss", "--test", "ALL", url(), url()).runUnchecked().out();
    Path output = Files.writeString(directory.resolve("iscsi-test-cu"), stdout);
    String outcomes = Tool.of("awk", "-f", "src/iscsi/tool-results", output).run().out();

    int failed = FAILING.size();
    assertThat(stdout)
        .containsPattern("tests +230 +230 +%d +%d +0\\n".formatted(230 - failed, failed));
    assertThat(tests(outcomes, "failed")).isEqualTo(FAILING);
    assertThat(tests(outcomes, "skipped").stream().map(test -> test.replaceAll("\\..*", "")))
        .as(outcomes)
        .containsOnly(SKIPPED_SUITES)
        .hasSize(SKIPPED);
  }

  private static List<String> tests(String outcomes, String outcome) {
    return outcomes
        .lines()
        .map(line -> line.split("\t", -1))
        .filter(columns -> columns[1].equals(outcome))
        .map(columns -> columns[0])
        .toList();
  }
}

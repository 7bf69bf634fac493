package io.mirrorctl.node.daemon.process;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.BuildIdentity;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

class JavaCommandLineTest {
  private static final List<String> NODE = List.of("node");

  @Test
  void aChildReportsTheBuildOfItsParent() {
    assertThat(JavaCommandLine.command(List.of(), NODE, Map.of()))
        .containsSubsequence("-Dmirrorctl.build=" + BuildIdentity.current(), "-cp");
  }

  @Test
  void aChildInheritsOnlyTheOptionsOfTheClassDataArchive() {
    String archive = "-XX:SharedArchiveFile=/opt/a b/mirrorctl.jsa";
    String unlock = "-XX:+UnlockDiagnosticVMOptions";
    String relocation = "-XX:ArchiveRelocationMode=0";

    assertThat(
            JavaCommandLine.archiveOptions(
                List.of("-Xmx1g", archive, unlock, relocation, "-XX:TieredStopAtLevel=1")))
        .containsExactly(archive, unlock, relocation);
  }

  @Test
  void aUserSelectedCollectorReplacesTheDefault() {
    List<String> serial = List.of(JavaCommandLine.SERIAL_GC, "-Xlog:disable");
    String other = "-XX:+UseParallelGC";

    assertThat(JavaCommandLine.command(serial, NODE, Map.of("JAVA_TOOL_OPTIONS", "-Xmx1g")))
        .contains(JavaCommandLine.SERIAL_GC, "-Xlog:disable")
        .endsWith("io.mirrorctl.cli.Main", "node");
    for (String variable : List.of("JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS")) {
      assertThat(JavaCommandLine.command(serial, NODE, Map.of(variable, "-Xmx1g " + other)))
          .contains("-Xlog:disable")
          .doesNotContain(JavaCommandLine.SERIAL_GC);
    }
    assertThat(JavaCommandLine.command(List.of(JavaCommandLine.SERIAL_GC, other), NODE, Map.of()))
        .contains(other)
        .doesNotContain(JavaCommandLine.SERIAL_GC);
  }
}

package io.mirrorctl.node.daemon.process;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

class OwnJavaTest {
  private static final List<String> NODE = List.of("node");

  @Test
  void theCollectorOfTheUserIsTheOnlyOne() {
    List<String> serial = List.of(OwnJava.SERIAL, "-Xlog:disable");
    String other = "-XX:+UseParallelGC";

    assertThat(OwnJava.command(serial, NODE, Map.of("JAVA_TOOL_OPTIONS", "-Xmx1g")))
        .contains(OwnJava.SERIAL, "-Xlog:disable")
        .endsWith("io.mirrorctl.cli.Main", "node");
    for (String variable : List.of("JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS")) {
      assertThat(OwnJava.command(serial, NODE, Map.of(variable, "-Xmx1g " + other)))
          .contains("-Xlog:disable")
          .doesNotContain(OwnJava.SERIAL);
    }
    assertThat(OwnJava.command(List.of(OwnJava.SERIAL, other), NODE, Map.of()))
        .contains(other)
        .doesNotContain(OwnJava.SERIAL);
  }
}

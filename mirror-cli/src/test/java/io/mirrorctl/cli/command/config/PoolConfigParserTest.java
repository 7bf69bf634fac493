package io.mirrorctl.cli.command.config;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.PoolConfig;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class PoolConfigParserTest {
  private static final UUID ID = new UUID(0xabL << 56, 1);

  @TempDir Path directory;

  private List<PoolConfig> read(String pools) throws IOException {
    Path file = directory.resolve("node.yaml");
    Files.writeString(file, "name: h1\npools: " + pools.replace("ID", ID.toString()));
    return PoolConfigParser.read(ConfigFileParser.read(file).values().get("pools"));
  }

  @Test
  void locationsBecomeCanonical() throws IOException {
    assertThat(read("[{name: a, uuid: ID, path: /srv//a/}, {name: b, uuid: ID, url: 'nbd://h:1'}]"))
        .extracting(PoolConfig::location)
        .containsExactly("/srv/a", "nbd://h:1/");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "sdb",
        "[sdb]",
        "[{name: a, path: /a}]",
        "[{name: a, uuid: 1-1-1-1-1, path: /a}]",
        "[{name: 'a:b', uuid: ID, path: /a}]",
        "[{name: a, uuid: ID, path: a}]",
        "[{name: a, uuid: ID, url: /a}]",
        "[{name: a, uuid: ID, url: 'nbd://h:1/export'}]",
        "[{name: a, uuid: ID, path: /a, url: 'nbd://h:1'}]",
        "[{name: a, uuid: ID, path: /a, size: 1}]",
        "[{name: a, uuid: ID, path: /a}, {name: a, uuid: ID, path: /b}]",
        "[{name: a, uuid: ID, path: /a}, {name: b, uuid: ID, path: /a}]"
      })
  void aMistakeIsReportedWithItsLine(String pools) {
    assertThatThrownBy(() -> read(pools))
        .isInstanceOf(CommandException.class)
        .hasMessageContaining("line 2: pools");
  }
}

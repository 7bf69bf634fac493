package io.mirrorctl.cli.command.config;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetRecord;
import io.mirrorctl.node.targets.WantedTarget;
import java.io.IOException;
import java.nio.charset.Charset;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import picocli.CommandLine.Model.CommandSpec;

class NodeConfigFileTest {
  @TempDir Path directory;

  private static CommandSpec node() {
    return Mirrorctl.commandLineFor("node").getSubcommands().get("node").getCommandSpec();
  }

  private Path write(String text) throws IOException {
    return Files.writeString(directory.resolve("node.yaml"), text);
  }

  private NodeConfigFile read(String text) throws IOException {
    return NodeConfigFile.read(write(text), node());
  }

  private Cli.Run run(String text, Object... more) throws IOException {
    Object[] all = new Object[more.length + 3];
    all[0] = "node";
    all[1] = "--config";
    all[2] = write(text);
    System.arraycopy(more, 0, all, 3, more.length);
    return Cli.run(all);
  }

  @Test
  void aFileCanBeCheckedWithoutStartingANode() throws IOException {
    Path file =
        write("name: n1\nnbd: unix:/run/n1.nbd\narrays: [{name: vol, disks: [/dev/sdb]}]\n");
    Cli.Run good = Cli.run("node", "--config", file, "--check");
    assertThat(good.code()).as(good.err()).isZero();
    assertThat(good.out()).isEqualTo("A node can start with this configuration.\n");

    Cli.Run wrong = Cli.run("node", "--config", write("name: n1\nnbds: x\n"), "--check");
    assertThat(wrong.code()).isEqualTo(2);
    assertThat(wrong.err()).contains("node.yaml", "line 2", "nbds");
    Cli.Run contradiction = Cli.run("node", "--config", write("node-number: 3\n"), "--check");
    assertThat(contradiction.code()).isEqualTo(2);
  }

  @ParameterizedTest
  @CsvSource({
    "'{name: n1}', 0",
    "'{name: n1, nbds: x}', 2",
    "'{name: n1, node-number: 3}', 2",
    "'{name: n1, cluster: c, zookeeper: zk, targets: [{name: iqn.2026-01.com.example:t}]}', 2"
  })
  void configChecksAFileAsANodeDoes(String text, int code) throws IOException {
    Path file = write(text);

    Cli.Run run = Cli.run("config", "--check", file, "--json");

    assertThat(run.code()).as(run.err()).isEqualTo(code);
    assertThat(run).isEqualTo(Cli.run("node", "--config", file, "--check", "--json"));
  }

  @Test
  void aCheckNamesMissingSecrets() throws IOException {
    Path file =
        write(
            """
            name: n1
            targets:
              - name: iqn.2026-01.com.example:disks
                initiators:
                  - name: iqn.1993-08.org.debian:01:a1b2
                    chap-user: guest
                    chap-secret-file: %s
            """
                .formatted(directory.resolve("guest.secret")));

    Cli.Run run = Cli.run("node", "--config", file, "--check");

    assertThat(run.code()).isZero();
    assertThat(run.err())
        .contains("debian:01:a1b2 cannot log in", "guest.secret", "it does not exist", "chmod 600");
  }

  @Test
  void everyKeySetsTheOptionWithTheSameName() throws IOException {
    NodeConfigFile file =
        read(
            """
            # a node of the lab
            cluster: lab
            name: n1
            zookeeper: 10.0.0.1:2181,10.0.0.2:2181
            node-number: 3
            nbd:
              - 127.0.0.1:10809
              - unix:/run/mirrorctl/nbd.sock
            tls-client-certs: true
            session-timeout: 8s
            fence: exec:/usr/local/sbin/fence "$MIRRORCTL_NODE"
            """);

    assertThat(file.argumentsNotOverridden(_ -> false))
        .containsExactly(
            "--cluster=lab",
            "--name=n1",
            "--zookeeper=10.0.0.1:2181,10.0.0.2:2181",
            "--node-number=3",
            "--nbd=127.0.0.1:10809",
            "--nbd=unix:/run/mirrorctl/nbd.sock",
            "--tls-client-certs",
            "--session-timeout=8s",
            "--fence=exec:/usr/local/sbin/fence \"$MIRRORCTL_NODE\"");
  }

  @Test
  void disabledFlagsAndOptionalValuesAreParsed() throws IOException {
    assertThat(read("tls-client-certs: false").argumentsNotOverridden(_ -> false)).isEmpty();
    assertThat(read("embedded-zookeeper: true").argumentsNotOverridden(_ -> false))
        .containsExactly("--embedded-zookeeper");
    assertThat(read("embedded-zookeeper: /var/zk").argumentsNotOverridden(_ -> false))
        .containsExactly("--embedded-zookeeper=/var/zk");
  }

  @Test
  void theCommandLineOverridesTheFile() throws IOException {
    NodeConfigFile file = read("name: n1\nnbd: [\"h:1\", \"h:2\"]\nzookeeper: h:1\n");

    assertThat(file.argumentsNotOverridden(Set.of("--nbd")::contains))
        .containsExactly("--name=n1", "--zookeeper=h:1");
    assertThat(file.argumentsNotOverridden(Set.of("--embedded-zookeeper")::contains))
        .as("the ZooKeeper options are mutually exclusive")
        .containsExactly("--name=n1", "--nbd=h:1", "--nbd=h:2");
  }

  @Test
  void disksAndArraysAreRead() throws IOException {
    NodeConfigFile file =
        read(
            """
            disks:
              - /dev/disk/by-id/*
              - nbd://10.0.0.7/b
            arrays:
              - name: vol
                uuid: 447f425b:21f8c7b7:7413fd5d:9af5dfdb
                run: true
              - name: other
                disks: [/srv/a.img, "nbd://h/x"]
                readonly: true
                coherent: false
            """);

    assertThat(file.settings()).isEmpty();
    assertThat(file.scan().disks()).containsExactly("/dev/disk/by-id/*", "nbd://10.0.0.7/b");
    assertThat(file.scan().arrays())
        .containsExactly(
            new WantedArray(
                "vol",
                List.of(),
                Optional.of(UUID.fromString("447f425b-21f8-c7b7-7413-fd5d9af5dfdb")),
                true,
                false,
                false),
            new WantedArray(
                "other", List.of("/srv/a.img", "nbd://h/x"), Optional.empty(), false, true, false));
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          name: n1\\nnmae: n2                              | line 2: nmae: is not known here; did you mean name?
          name: n1\\n\\nname: n2                           | line 3: name: appears more than once
          name: [n1, n2]                                   | line 1: name: is a list, but must be a value
          name:                                            | line 1: name: is empty, but must be a value
          nbd: {a: 1}                                      | line 1: nbd: is a set of keys, but must be a value, or a list
          nbd: [[a]]                                       | line 1: nbd: its items must be single values
          tls-client-certs: maybe                          | line 1: tls-client-certs: is maybe, but must be true or false
          force: true                                      | line 1: force: is not known here
          config: x                                        | line 1: config: is not known here
          json: true                                       | line 1: json: is not known here
          - n1                                             | line 1: lines of the form KEY: VALUE
          a: [                                             | invalid YAML
          name: n1\\n\tnbd: x                              | line 2: invalid YAML: found character
          name: *x                                         | line 1: name: YAML anchors and aliases
          name: n1\\n---\\nname: n2                        | a second document begins here
          disks: a.img                                     | line 1: disks: "a.img" is neither an absolute path nor
          disks: {}                                        | line 1: disks: is a set of keys, but must be a list of disks
          arrays: vol                                      | line 1: arrays: is a single value, but must be a list
          arrays: [vol]                                    | line 1: arrays: has a single value as an item
          arrays: [{disks: /a}]                            | line 1: arrays: an array has no name
          arrays: [{name: v}]                              | line 1: arrays: array v needs either disks
          arrays: [{name: v, nodes: 3}]                    | line 1: arrays.nodes: is not known; the known keys are name,
          arrays: [{name: v, disks: b.img}]                | line 1: arrays.disks: "b.img" is neither an absolute
          arrays: [{name: v, uuid: 12}]                    | line 1: arrays.uuid: "12" is not a UUID
          arrays: [{name: a/b, disks: /a}]                 | line 1: arrays.name: "a/b" cannot be an array's name
          arrays: [{name: v, disks: /a, run: maybe}]       | line 1: arrays.run: is maybe, but must be true or false
          arrays:\\n- {name: v, disks: /a}\\n- {name: v, disks: /b} | line 3: arrays.name: v is already the name of another array, in line 2
          """)
  void anErrorNamesTheFileLineAndKey(String text, String message) throws IOException {
    String lines = text.replace("\\n", "\n");

    assertThatThrownBy(() -> read(lines))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.USAGE))
        .hasMessageStartingWith(directory.resolve("node.yaml").toString())
        .hasMessageContaining(message);
  }

  @ParameterizedTest
  @CsvSource({
    "true, true",
    "True, true",
    "TRUE, true",
    "False, false",
    "FALSE, false",
    "yes, true",
    "No, false"
  })
  void switchesMayBeSpelledAsYamlAllows(String written, boolean expected) throws IOException {
    NodeConfigFile file =
        read(
            """
            embedded-zookeeper: %1$s
            tls-client-certs: %1$s
            arrays: [{name: v, disks: ["/a,/b"], run: %1$s}]
            """
                .formatted(written));

    assertThat(file.argumentsNotOverridden(_ -> false))
        .isEqualTo(
            expected ? List.of("--embedded-zookeeper", "--tls-client-certs") : List.<String>of());
    assertThat(file.scan().arrays().getFirst().run()).isEqualTo(expected);
    assertThat(file.scan().arrays().getFirst().disks()).containsExactly("/a,/b");
  }

  @Test
  void everySpellingOfOffDisablesATimeout() throws IOException {
    Cli.Run node = run("name: n1\ndisk-timeout: Off\n", "--socket", "/dev/null/node.sock");

    assertThat(node.err()).contains("/dev/null/node.sock").doesNotContain("disk-timeout");
  }

  @Test
  void twoArraysCannotBeTheSame() {
    assertThatThrownBy(() ->
            read(
                """
                arrays:
                  - name: a
                    uuid: 447f425b:21f8c7b7:7413fd5d:9af5dfdb
                  - name: b
                    uuid: 447f425b-21f8-c7b7-7413-fd5d9af5dfdb
                """))
        .hasMessageContaining("line 5: arrays.uuid: is already the UUID of a, in line 2");
  }

  @Test
  void anInvalidOptionValueIsReportedWithItsLine() throws IOException {
    Cli.Run time = run("name: n1\ncluster: c\nzookeeper: h:1\n\nsession-timeout: soon\n");
    Cli.Run number = run("name: n1\ncluster: c\nzookeeper: h:1\nnode-number: three\n");
    Cli.Run commandLine = run("name: n1\ncluster: c\nzookeeper: h:1", "--session-timeout", "soon");

    assertThat(time.code()).isEqualTo(2);
    assertThat(time.err())
        .contains(
            "--session-timeout requires a duration",
            "not soon (" + directory + "/node.yaml line 5)");
    assertThat(number.code()).isEqualTo(2);
    assertThat(number.err()).contains("--node-number", "three", "node.yaml line 4)");
    assertThat(commandLine.err())
        .contains("--session-timeout requires a duration")
        .doesNotContain("node.yaml");
  }

  /**
   * An operator who assumed that the option applies to those arrays would eventually get mismatched
   * disks.
   */
  @Test
  void theCoherentOptionWarnsThatItDoesNotApplyToArraysInTheFile() throws IOException {
    String file = "name: n1\narrays:\n  - {name: v, disks: [/gone/a]%s}\n";
    Object[] commandLine = {"--coherent", "--socket", "/dev/null/node.sock"};

    Cli.Run silent = run(file.formatted(""), commandLine);

    assertThat(silent.err())
        .contains("node.yaml line 3: --coherent does not apply to v; add coherent: true")
        .as("it starts, as earlier releases did")
        .contains("node.sock");
    assertThat(run(file.formatted(", coherent: false"), commandLine).err())
        .contains("node.sock")
        .doesNotContain("does not apply");
    assertThat(
            run(
                file.formatted(""),
                "--coherent",
                "--assemble",
                "v=/gone/b",
                commandLine[1],
                commandLine[2]))
        .extracting(Cli.Run::err)
        .asString()
        .contains("node.sock");
  }

  @Test
  void aNameIsRequiredInTheFileOrOnTheCommandLine() throws IOException {
    assertThat(run("nbd: 127.0.0.1:0").err()).contains("Missing required option: '--name=NAME'");
    assertThat(Cli.run("node").err()).contains("Missing required option: '--name=NAME'");
  }

  @Test
  void anInvalidAddressIsNamedWithItsOptionAndLine() throws IOException {
    assertThat(run("name: n1\nnbd: 10809").err())
        .contains("--nbd: address \"10809\" must have the form host:port", "node.yaml line 2");
  }

  @Test
  void aMissingFileIsNamed() {
    Cli.Run run = Cli.run("node", "--config", directory.resolve("gone.yaml"));

    assertThat(run.code()).isEqualTo(1);
    assertThat(run.err()).contains("gone.yaml: no such file or directory; check its path");
  }

  @Test
  void aFileInAnotherEncodingIsRecognized() throws IOException {
    Path file = directory.resolve("node.yaml");
    for (Charset charset : List.of(StandardCharsets.ISO_8859_1, StandardCharsets.UTF_16)) {
      Files.writeString(file, "name: käthe\n", charset);

      assertThat(Cli.run("node", "--config", file).err())
          .contains("node.yaml: is not UTF-8 text; save it as UTF-8");
    }
  }

  @Test
  void aFileSavedOnWindowsIsRead() throws IOException {
    Path file = directory.resolve("node.yaml");
    Files.writeString(file, "\ufeffname: käthe\r\ndisks: /a\r\n", UTF_8);

    assertThat(NodeConfigFile.read(file, node()).argumentsNotOverridden(_ -> false))
        .containsExactly("--name=käthe");
  }

  @Test
  void disksMayBeListedOnOneLineAsOnTheCommandLine() throws IOException {
    NodeConfigFile file =
        read("disks: /a,/b*\narrays: [{name: v, disks: \"/a, nbd://h/x,/c,d\"}]\n");

    assertThat(file.scan().disks()).containsExactly("/a", "/b*");
    assertThat(file.scan().arrays().getFirst().disks()).containsExactly("/a", "nbd://h/x", "/c,d");
  }

  @Test
  void anEmptyFileSetsNothing() throws IOException {
    assertThat(read("").settings()).isEmpty();
    assertThat(read("# nothing yet\n").settings()).isEmpty();
  }

  @Test
  void targetsHaveTheOptionsOfTheirCommands() throws IOException {
    String iqn = "iqn.2026-01.com.example:disks";
    WantedTarget target =
        read("""
        targets:
          - name: IQN.2026-01.com.example:disks
            luns:
              - vol
              - array: scratch
                lun: 7
                thick: true
                block-size: 4 KiB
            initiators:
              - iqn.2026-01.com.example:host1
              - name: any
                chap-user: guest
                chap-secret-file: /etc/guest.secret
        """)
            .targets()
            .getFirst();

    assertThat(target.name()).isEqualTo(iqn);
    assertThat(target.luns().get(0).array()).isEqualTo("vol");
    assertThat(target.luns().get(1).lun()).hasValue(7);
    assertThat(target.luns().get(1).thin()).contains(false);
    assertThat(target.luns().get(1).blockSize()).hasValue(4096);
    assertThat(target.initiators().get(0).initiator()).endsWith("host1");
    assertThat(target.initiators().get(1).chap())
        .contains(new TargetRecord.ChapCredential("guest", "/etc/guest.secret"));
  }

  @Test
  void aTargetHasTheModeOfTargetCreate() throws IOException {
    List<WantedTarget> targets =
        read("""
        targets:
          - name: iqn.2026-01.com.example:a
          - name: iqn.2026-01.com.example:b
            mode: proxy
          - name: iqn.2026-01.com.example:c
            mode: active-active
            balanced: true
        """)
            .targets();
    assertThat(targets)
        .extracting(WantedTarget::mode)
        .containsExactly(
            Optional.empty(),
            Optional.of(IscsiTargetMultipathMode.PROXY),
            Optional.of(IscsiTargetMultipathMode.BALANCED));
  }

  @ParameterizedTest
  @CsvSource({
    "'targets: [{name: iqn.2026-01.a:b, mode: both}]', 'unknown mode both: use active-active'",
    "'targets: [{name: iqn.2026-01.a:b, balanced: true}]', needs --mode active-active",
    "'targets: [{luns: vol}]', has no name",
    "'targets: [{name: disks}]', is not a valid iSCSI name",
    "'targets: [{name: iqn.2026-01.a:b, lun: vol}]', 'the valid keys are name, luns, initiators'",
    "'targets: [{name: iqn.2026-01.a:b}, {name: iqn.2026-01.a:b}]', twice",
    "'targets: [{name: iqn.2026-01.a:b, luns: [{lun: 3}]}]', lacks the key array",
    "'targets: [{name: iqn.2026-01.a:b, luns: [{array: vol, lun: x}]}]', not an int",
    "'targets: [{name: iqn.2026-01.a:b, luns: [{array: vol, size: 3}]}]', targets.luns.size",
    "'targets: [{name: iqn.2026-01.a:b, initiators: [host]}]', is not a valid iSCSI name",
    "'targets: [{name: iqn.2026-01.a:b, initiators: [{name: any, chap-user: u}]}]', must be used together"
  })
  void anInvalidTargetIsRefusedWithItsLocation(String text, String why) {
    assertThatThrownBy(() -> read("name: n1\n" + text))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.USAGE))
        .hasMessageContaining("line 2: targets")
        .hasMessageContaining(why);
  }
}

package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.BuildIdentity;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Runs {@code packaging/build-identity} in a small repository and in copies of it. */
class BuildIdentityIT {
  private static final String SCRIPT = "packaging/build-identity";
  private static final String NOON = "2027-01-02T12:00:00Z";

  @TempDir Path directory;
  private Path checkout;

  @BeforeEach
  void createCheckout() throws IOException {
    HostPrerequisites.requirePrograms("git");
    checkout = directory.resolve("a checkout");
    Files.createDirectories(checkout.resolve("packaging"));
    for (String file : List.of(SCRIPT, ".gitattributes")) {
      Files.copy(Path.of("..", file), checkout.resolve(file));
    }
    setVersion("0.5.0");
    git("init").run();
    commit("2027-01-01T00:00:00Z");
  }

  @Test
  void everyCopyOfACommitHasTheSameIdentity() throws IOException {
    commit(NOON);
    String expected =
        "0.5.0+20270102120000.g" + git("rev-parse", "HEAD").run().out().substring(0, 12);
    git("clone", "--depth=1", "file://" + checkout, "../shallow").run();
    git("worktree", "add", "../worktree").run();
    git("archive", "--prefix=archive/", "-o", "../archive.tar", "HEAD").run();
    Tool.of("tar", "-xf", "archive.tar").directory(directory).run();

    for (String copy : List.of("a checkout", "shallow", "worktree", "archive")) {
      assertThat(identity(directory.resolve(copy))).as(copy).isEqualTo(expected);
    }
    assertThat(script(checkout).environment("TZ", "JST-9").run().out().strip()).isEqualTo(expected);
  }

  @Test
  void identitiesIncreaseForDpkgAndForNodes() throws IOException {
    HostPrerequisites.requirePrograms("dpkg");
    List<String> builds = new ArrayList<>(List.of(identity(checkout)));
    // These commits share a second, as after a rebase, and then the clock goes backwards.
    for (String time : List.of(NOON, NOON, NOON, "2026-01-01T00:00:00Z", "2027-02-01T00:00:00Z")) {
      Files.writeString(
          checkout.resolve("pom.xml"), Files.readString(checkout.resolve("pom.xml")) + " ");
      builds.add(identity(checkout));
      commit(time);
      builds.add(identity(checkout));
    }
    for (String version : List.of("0.5.1", "0.10.0")) {
      setVersion(version);
      commit(NOON);
      builds.add(identity(checkout));
    }

    for (int i = 1; i < builds.size(); i++) {
      Tool.of("dpkg", "--compare-versions", builds.get(i - 1), "lt", builds.get(i)).run();
      assertThat(new BuildIdentity(builds.get(i - 1)).isOlderThan(new BuildIdentity(builds.get(i))))
          .as("build %d of %s", i, builds)
          .isTrue();
    }
    Tool.of("dpkg", "--compare-versions", "0.1.0~20991231235959", "lt", builds.getFirst()).run();
  }

  @Test
  void untrackedFilesCountOnlyIfTheyCanBeShipped() throws IOException {
    String clean = identity(checkout);
    Files.writeString(checkout.resolve("disk.img"), "");
    assertThat(identity(checkout)).isEqualTo(clean);

    Files.writeString(checkout.resolve("packaging/new unit"), "");
    assertThat(identity(checkout)).isEqualTo(clean + ".dirty");
  }

  @Test
  void aCheckoutOfAnotherUserHasItsIdentity() {
    HostPrerequisites.requireRoot();
    String own = identity(checkout);
    Tool.of("chown", "-R", "12345", checkout).run();

    assertThat(identity(checkout)).isEqualTo(own);
  }

  @Test
  void sourcesInsideAnotherRepositoryHaveOnlyAVersion() throws IOException {
    Path inner = Files.createDirectory(checkout.resolve("inner"));
    Tool.of("cp", "-r", "packaging", "pom.xml", inner).directory(checkout).run();

    assertThat(identity(inner)).isEqualTo("0.5.0");
  }

  @Test
  void aHostWithoutGitReportsOnlyTheVersion() throws IOException {
    Path programs = Files.createDirectory(directory.resolve("programs"));
    Tool.of("bash", "-c", "cp $(command -v readlink sed awk) .").directory(programs).run();

    Tool.Output output = script(checkout).environment("PATH", programs).run();

    assertThat(output.out()).isEqualTo("0.5.0\n");
    assertThat(output.err()).isEmpty();
  }

  @Test
  void theProgramPrintsItsVersionAndThenItsCommit() {
    String build = "0.5.0+20270102120000.g0123456789ab";
    var command = new ArrayList<>(Jvm.mirrorctl());
    command.add(1, "-Dmirrorctl.build=" + build);
    command.add("--version");

    assertThat(Tool.of(command).run().out().lines())
        .containsExactly("mirrorctl 0.5.0", "commit 0123456789ab, build " + build);
  }

  private void setVersion(String version) throws IOException {
    Files.writeString(checkout.resolve("pom.xml"), "<version>%s</version>\n".formatted(version));
  }

  private void commit(String time) {
    git("add", ".").run();
    git(
            "-c",
            "user.name=Test",
            "-c",
            "user.email=test@example.com",
            "commit",
            "--allow-empty",
            "-m",
            "test")
        .environment("GIT_COMMITTER_DATE", time)
        .run();
  }

  private Tool git(String... arguments) {
    var command = new ArrayList<>(List.of("git"));
    command.addAll(List.of(arguments));
    return Tool.of(command).directory(checkout).environment("GIT_CONFIG_GLOBAL", "/dev/null");
  }

  private static Tool script(Path sources) {
    return Tool.of("/bin/bash", sources.resolve(SCRIPT));
  }

  private static String identity(Path sources) {
    return script(sources).run().out().strip();
  }
}

package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;

/**
 * The operator's changes to the files of {@code setup}. This class computes the next contents of
 * each file so that none of those changes is lost. It does not modify the host.
 */
final class OperatorEdits {
  private final HostSystem host;
  private final Map<String, String> generated;
  private final HostSetupSettings settings;
  private final List<String> lostAddresses;
  private final Set<String> edited = new LinkedHashSet<>();
  private final List<String> notes = new ArrayList<>();

  /**
   * Prepares the comparison.
   *
   * @param generated the text that the last run has generated for each file
   * @param lostAddresses the earlier addresses that this host no longer has
   */
  OperatorEdits(
      HostSystem host,
      Map<String, String> generated,
      HostSetupSettings settings,
      List<String> lostAddresses) {
    this.host = host;
    this.generated = generated;
    this.settings = settings;
    this.lostAddresses = lostAddresses;
  }

  /**
   * Returns where the generated text of an edited file is saved when setup stops using that file. A
   * later run needs it to tell the operator's settings from the outdated ones of setup.
   */
  static String originalOf(String file) {
    return file + ".generated";
  }

  /** Returns the syntax of a file, or empty if the file does not consist of settings. */
  static Optional<SettingsSyntax> syntaxOf(String file) {
    return switch (file.substring(file.lastIndexOf('.') + 1)) {
      case "yaml" -> Optional.of(new YamlSyntax());
      case "env" -> Optional.of(new EnvironmentSyntax());
      case "cfg", "conf", "mount" -> Optional.of(new KeyValueSyntax());
      default -> Optional.empty();
    };
  }

  /** Returns the files in which {@link #update} has found changes by the operator. */
  Set<String> edited() {
    return edited;
  }

  /** Returns the remarks that the operator should see about those files. */
  List<String> notes() {
    return notes;
  }

  /**
   * Returns the next contents of a file, or empty if it needs no change.
   *
   * @param text the text that is generated for the file now
   * @throws CommandException if the file cannot change without losing a setting of the operator
   */
  Optional<String> update(String file, String text) throws IOException {
    Optional<String> found = host.read(file);
    if (found.isEmpty()) {
      return Optional.of(text);
    }
    String current = found.get();
    if (current.equals(text)) {
      return Optional.empty();
    }
    Optional<String> before =
        generated.containsKey(file)
            ? Optional.of(generated.get(file))
            : host.read(originalOf(file));
    if (before.equals(Optional.of(current)) || isCopyOfClusterFile(file)) {
      return Optional.of(text);
    }
    if (before.isEmpty()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s exists and was not written by setup; move it away, and repeat this command"
              .formatted(file));
    }
    if (isIdentityOfInterruptedMove(file, before.get(), text, current)) {
      return Optional.of(text);
    }
    edited.add(file);
    Optional<SettingsSyntax> syntax = syntaxOf(file);
    if (syntax.isEmpty()) {
      checkUnchanged(file, before.get(), text);
      return Optional.empty();
    }
    return merge(file, syntax.get(), before.get(), text);
  }

  /** A run that was interrupted before it saved its state has issued a key that nothing records. */
  private boolean isIdentityOfInterruptedMove(
      String file, String before, String after, String current) throws IOException {
    return file.equals(HostConfigFileGenerator.IDENTITY)
        && !CertificateAuthority.withPublicKey(before).equals(after)
        && settings.cluster().orElseThrow().authority().hasIssuedEquivalent(current, after);
  }

  /** The message does not show the difference, because the file may contain a key. */
  private static void checkUnchanged(String file, String before, String after) throws IOException {
    // A key that changes only in its encoding stays usable.
    if (!CertificateAuthority.withPublicKey(before).equals(after)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s was edited, but setup must replace it; move it away, and repeat this command"
              .formatted(file));
    }
  }

  /** Returns the merged text, or empty if the file needs no change. */
  private Optional<String> merge(String file, SettingsSyntax syntax, String before, String after)
      throws IOException {
    String current;
    SettingsMerge merge;
    try {
      current = SizeLimitedFileIo.readPlainText(host.path(file));
      merge = new SettingsMerge(syntax, before, after, current);
      for (String lost : lostAddresses) {
        merge.moveListeners(lost, settings.self().address());
      }
    } catch (IllegalArgumentException | SizeLimitedFileIo.UnusableTextException e) {
      if (!before.equals(after)) {
        throw refusal(file, String.valueOf(e.getMessage()));
      }
      notes.add("%s needs a correction: %s".formatted(file, e.getMessage()));
      return Optional.empty();
    }
    if (!merge.conflicts().isEmpty()) {
      throw refusal(file, String.join(". Also, ", merge.conflicts()));
    }
    merge.notes().forEach(note -> notes.add(file + " " + note));
    settings
        .cluster()
        .map(ClusterDefinition::moves)
        .orElse(Map.of())
        .forEach((old, next) -> {
          if (!before.equals(after) && count(old, merge.text()) > count(old, after)) {
            notes.add(
                "%s still mentions %s; if that refers to the host that is now at %s, change it"
                    .formatted(file, old, next));
          }
        });
    return Optional.of(merge.text()).filter(next -> !next.equals(current));
  }

  private static long count(String address, String text) {
    return Pattern.compile("(?<![\\w.:])" + Pattern.quote(address) + "(?!\\w)")
        .matcher(text)
        .results()
        .count();
  }

  private static CommandException refusal(String file, String reason) {
    return new CommandException(
        ExitCode.PROTECTED,
        "%s was edited, and setup cannot update it: %s. Nothing was changed; correct the file, and repeat this command"
            .formatted(file, reason));
  }

  /**
   * Returns whether the file is a copy of the cluster file and is therefore safe to overwrite. The
   * operator might have saved the {@code --join} file at the same path that setup writes to.
   */
  private boolean isCopyOfClusterFile(String file) throws IOException {
    Optional<ClusterDefinition> cluster = settings.cluster().filter(own -> own.file().equals(file));
    if (cluster.isEmpty()) {
      return false;
    }
    ClusterDefinition copy = ClusterDefinition.read(host.path(file));
    if (!copy.keys().belongsToClusterOf(cluster.get().keys())) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s belongs to another cluster; join it with --join, or move the file away"
              .formatted(file));
    }
    if (cluster.get().keys().lacksKeyOf(copy.keys())) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%1$s has a newer key than this host uses; to apply it, add --join %1$s".formatted(file));
    }
    if (copy.revision() > cluster.get().revision()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the host list in %1$s is newer than the one that this host uses; to apply it, add --join %1$s"
              .formatted(file));
    }
    if (!cluster.get().supersedes(copy)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s was edited, but no service reads it; move it away, and change the hosts with --hosts"
              .formatted(file));
    }
    return true;
  }
}

package io.mirrorctl.node.targets;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.iscsi.IscsiTargetLookup;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermission;
import java.util.EnumSet;
import java.util.Optional;
import java.util.Set;

/** A reader for the files that contain CHAP secrets. */
final class ChapSecretReader {
  /**
   * The minimum length of a secret. A shorter secret can be guessed by anyone who intercepts a
   * single login (RFC 7143, 9.2.1).
   */
  private static final int MIN_BYTES = 12;

  private static final int MAX_BYTES = 255;

  private static final Set<PosixFilePermission> OWNER_PERMISSIONS =
      EnumSet.of(
          PosixFilePermission.OWNER_READ,
          PosixFilePermission.OWNER_WRITE,
          PosixFilePermission.OWNER_EXECUTE);

  private ChapSecretReader() {}

  /**
   * Returns the CHAP credentials for an initiator and its target. Returns empty if the entry has no
   * secret.
   *
   * @throws IOException if a secret is unavailable, or its file is accessible to users other than
   *     the owner
   */
  static Optional<IscsiTargetLookup.Chap> of(TargetRecord.Initiator entry) throws IOException {
    if (entry.chap().isEmpty()) {
      return entry
          .generated()
          .map(one -> new IscsiTargetLookup.Credentials(one.user(), one.secret()))
          .map(initiator -> new IscsiTargetLookup.Chap(initiator, Optional.empty()));
    }
    IscsiTargetLookup.Credentials initiator = read(entry.chap().get());
    Optional<IscsiTargetLookup.Credentials> target =
        entry.mutual().isPresent() ? Optional.of(read(entry.mutual().get())) : Optional.empty();
    if (target.filter(mutual -> mutual.secret().equals(initiator.secret())).isPresent()) {
      throw unusable(
          Path.of(entry.mutual().get().secretFile()),
          "the initiator's secret is the same, so anyone who knows it could impersonate"
              + " both sides; use a different secret");
    }
    return Optional.of(new IscsiTargetLookup.Chap(initiator, target));
  }

  private static IscsiTargetLookup.Credentials read(TargetRecord.ChapCredential account)
      throws IOException {
    Path file = Path.of(account.secretFile());
    if (Files.notExists(file)) {
      throw unusable(
          file,
          "it does not exist; write the secret of CHAP user %s into it on each node that serves iSCSI, and run chmod 600 %s"
              .formatted(account.user(), ShellQuoter.quote(file.toString())));
    }
    if (!OWNER_PERMISSIONS.containsAll(Files.getPosixFilePermissions(file))) {
      throw unusable(
          file,
          "users other than its owner can access it; run chmod 600 "
              + ShellQuoter.quote(file.toString()));
    }
    String text;
    try {
      text = SizeLimitedFileIo.readPlainText(file);
    } catch (SizeLimitedFileIo.UnusableTextException e) {
      throw unusable(file, String.valueOf(e.getMessage()));
    }
    String secret = SizeLimitedFileIo.stripLine(text);
    int bytes = secret.getBytes(UTF_8).length;
    if (secret.indexOf('\n') >= 0 || bytes < MIN_BYTES || bytes > MAX_BYTES) {
      throw unusable(
          file,
          "the secret must be one line of %d to %d bytes; write a secret of that length"
              .formatted(MIN_BYTES, MAX_BYTES));
    }
    return new IscsiTargetLookup.Credentials(account.user(), secret);
  }

  private static CommandException unusable(Path file, String why) {
    return new CommandException(
        ExitCode.FAILED, "%s cannot be used for CHAP: %s".formatted(file, why));
  }
}

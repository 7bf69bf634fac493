package io.mirrorctl.core.schedule;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.lang.classfile.ClassFile;
import java.lang.classfile.ClassModel;
import java.lang.classfile.ClassTransform;
import java.lang.classfile.CodeElement;
import java.lang.classfile.CodeTransform;
import java.lang.classfile.FieldModel;
import java.lang.classfile.Opcode;
import java.lang.classfile.instruction.FieldInstruction;
import java.lang.classfile.instruction.InvokeInstruction;
import java.lang.constant.ClassDesc;
import java.lang.constant.ConstantDescs;
import java.lang.reflect.AccessFlag;
import java.util.Set;
import java.util.stream.Collectors;

/**
 * A class loader that instruments the product's classes with a call to {@link
 * DeterministicScheduler#point} wherever a thread switch may occur.
 */
final class InterleavingClassLoader extends ClassLoader {
  private static final String PRODUCT = "io.mirrorctl.";
  private static final String SCHEDULER_PACKAGE =
      InterleavingClassLoader.class.getPackageName() + ".";
  private static final ClassDesc SCHEDULER_CLASS =
      ClassDesc.of(DeterministicScheduler.class.getName());
  private static final Set<String> LOCKING = Set.of("lock", "lockInterruptibly", "tryLock");

  private final Patch patch;

  InterleavingClassLoader(Patch patch) {
    super(InterleavingClassLoader.class.getClassLoader());
    this.patch = patch;
  }

  /** Returns this loader's version of a class. */
  Class<?> load(Class<?> type) {
    try {
      return loadClass(type.getName());
    } catch (ClassNotFoundException e) {
      throw new AssertionError(e);
    }
  }

  @Override
  protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
    if (!name.startsWith(PRODUCT) || name.startsWith(SCHEDULER_PACKAGE)) {
      return super.loadClass(name, resolve);
    }
    synchronized (getClassLoadingLock(name)) {
      Class<?> loaded = findLoadedClass(name);
      if (loaded == null) {
        byte[] bytes = insertSchedulingPoints(patch.classes().getOrDefault(name, original(name)));
        loaded = defineClass(name, bytes, 0, bytes.length);
      }
      return loaded;
    }
  }

  private byte[] original(String name) throws ClassNotFoundException {
    try (InputStream in = getResourceAsStream(name.replace('.', '/') + ".class")) {
      if (in == null) {
        throw new ClassNotFoundException(name);
      }
      return in.readAllBytes();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static byte[] insertSchedulingPoints(byte[] bytes) {
    ClassFile files = ClassFile.of();
    ClassModel type = files.parse(bytes);
    Set<String> volatiles =
        type.fields().stream()
            .filter(field -> field.flags().has(AccessFlag.VOLATILE))
            .map(InterleavingClassLoader::name)
            .collect(Collectors.toSet());
    CodeTransform points =
        (code, element) -> {
          if (isVisibleToOtherThreads(element, volatiles)) {
            code.invokestatic(SCHEDULER_CLASS, "point", ConstantDescs.MTD_void);
          }
          code.with(element);
        };
    return files.transformClass(type, ClassTransform.transformingMethodBodies(points));
  }

  private static String name(FieldModel field) {
    return field.fieldName().stringValue();
  }

  /**
   * Returns whether an instruction is visible to other threads. A plain read is not, because
   * whatever it sees, the next step of its thread is preceded by a scheduling point.
   */
  private static boolean isVisibleToOtherThreads(CodeElement element, Set<String> volatiles) {
    return switch (element) {
      case FieldInstruction field ->
          field.opcode() == Opcode.PUTFIELD && volatiles.contains(field.name().stringValue());
      case InvokeInstruction call -> {
        String owner = call.owner().asInternalName();
        String method = call.name().stringValue();
        yield owner.startsWith("java/util/concurrent/locks/")
            ? LOCKING.contains(method)
            : (owner.equals("java/lang/invoke/VarHandle")
                    || owner.startsWith("java/util/concurrent/atomic/"))
                && !method.equals("<init>")
                && !method.equals("get")
                && !method.equals("getVolatile");
      }
      default -> false;
    };
  }
}

#!/bin/sh
# Builds the image $2 without a registry: Spark from the folder $1, and this machine's Java, Python and bash, on busybox.
set -e
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
mkdir -p "$root/opt/java" "$root/usr/bin"
java=$(java -XshowSettings:properties -version 2>&1 | sed -n 's/^ *java.home = //p')
library=$(/usr/bin/python3 -c 'import os; print(os.path.dirname(os.__file__))')
# A distribution's JDK has links into /etc, and some that lead nowhere.
(cd "$java" && find -L bin conf lib -type f -exec cp --parents -t "$root/opt/java" {} +)
cp /usr/bin/python3 "$(command -v bash)" "$root/usr/bin"
ln -s /bin/env "$root/usr/bin/env"
cp -r --parents "$library" "$root"
needed=$(ldd "$root"/usr/bin/bash /usr/bin/python3 "$library"/lib-dynload/*.so "$java"/bin/java "$java"/lib/server/libjvm.so)
cp --parents $(echo "$needed" | grep -o '/[^ ]* (' | tr -d '(' | sort -u) "$root"
# Some libraries are outside the folders that the loader searches by itself.
cp --parents /etc/ld.so.cache "$root"
# Native code inside Spark's jars needs these.
libc=$(dirname "$(echo "$needed" | grep -m 1 -o '/[^ ]*/libc\.so\.6')")
cp --parents "$libc/libpthread.so.0" "$libc/libdl.so.2" "$libc/librt.so.1" "$root"
# glibc loads this one only when a thread calls pthread_exit, so ldd does not list it.
cp --parents "$libc/libgcc_s.so.1" "$root"
cp -r "$1" "$root/opt/spark"
cp entrypoint.sh job.py "$root/opt"
cat >"$root/Dockerfile" <<END
FROM balsa/busybox:1
COPY . /
ENV JAVA_HOME=/opt/java SPARK_HOME=/opt/spark PATH=/usr/bin:/bin
WORKDIR /tmp
ENTRYPOINT ["/opt/entrypoint.sh"]
END
docker build --quiet --tag "$2" "$root"

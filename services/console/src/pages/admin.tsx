export const Admin = () => <h1>Administration</h1>;
